export interface Defect {
  /** The cause and the fix. */
  readonly message: string;
  /** True if the item may be right for a reader that the stack does not know. It then causes only a warning. */
  readonly isUncertain?: boolean;
}

export interface DefectContext {
  /** The setting consul:datacenter. */
  readonly datacenter: string | undefined;
  /** The setting consul:environment, which is taken for the name of a Spring profile. */
  readonly environment: string | undefined;
  readonly apps: readonly {
    /** Its name, and the names and prefixes that it can register. */
    readonly services: readonly string[];
    readonly hasPreset: boolean;
    /** True if only its `policy` could decide that. */
    readonly canRead: (key: string) => boolean;
    /** Whether it may read `config/application-PROFILE.yml` for some profile. */
    readonly canReadProfileFiles: boolean;
  }[];
  /** The names in consul:contentsSecrets. */
  readonly secretNames: readonly string[];
  /** Whether `preset: spring` lets an application of the stack read a key. */
  readonly isReadBySpring: (key: string) => boolean;
}
