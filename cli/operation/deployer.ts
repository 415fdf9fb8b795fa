/** A local cluster ignores all but `signal`. A resource is given by the end of its URN, as in `TYPE::NAME`. */
export interface UpOptions {
  /** Resources to leave as they are, if they exist. */
  readonly exclude?: readonly string[];
  readonly refresh?: boolean;
  /** Cancels the update, which then fails once it has saved its state. */
  readonly signal?: AbortSignal | undefined;
}

/** Deploys one stack: through the Pulumi engine, or through the supervisor of a local cluster. */
export interface Deployer {
  /** Like `pulumi up`, under the locks that this process holds. @throws with the reason why the update failed */
  up(options?: UpOptions): Promise<void>;
  /** Like `pulumi preview`: whether an update would change anything. */
  hasChanges(): Promise<boolean>;
  /** The names of the resources in the state. An update removes those that it no longer declares last. */
  listResourceNames(): Promise<readonly string[]>;
  /** The full URNs of those of the resources that exist. */
  findUrns(resources: readonly string[]): Promise<readonly string[]>;
  /** Like `pulumi state unprotect`, for those of the resources that exist. An update protects them again. */
  unprotect(resources: readonly string[]): Promise<void>;
}
