/** Deploys one stack: through the Pulumi engine, or through the supervisor of a local cluster. */
export interface Deployer {
  /** Like `pulumi up`. @throws with the reason why the update failed */
  up(): Promise<void>;
  /** Like `pulumi preview`: whether an update would change anything. */
  hasChanges(): Promise<boolean>;
  /** The names of the resources in the state. An update removes those that it no longer declares last. */
  listResourceNames(): Promise<readonly string[]>;
}
