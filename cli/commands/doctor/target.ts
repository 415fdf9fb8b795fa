import type { CloudConfig } from "../../../lib/alicloud/config";
import type { PlainSettings } from "../../../settings";
import type { MirrorUser } from "../../../settings/warnings/mirror-hint";
import type { Finding } from "../../report/finding";

/** What a stack is about to deploy, as far as that can be determined. */
export interface PlannedStack extends Pick<MirrorUser, "stack" | "hasExternalSettings"> {
  /** Undefined if no setting can be used. */
  readonly settings: PlainSettings | undefined;
  /** Undefined if some of the provider's configuration could not be read. Another account might be checked then. */
  readonly cloud: CloudConfig | undefined;
  /** The results of the settings check. */
  readonly findings: readonly Finding[];
  /** The settings whose value in `settings` is not the real one, by paths such as servers.nodes[0].address. */
  readonly unusable: ReadonlyMap<string, UnusableReason>;
  /** Decrypted values, which the report must not show. */
  readonly secrets: readonly string[];
  /** Holds the stack files. Defaults to the project directory. */
  readonly directory?: string | undefined;
}

export type UnusableReason = "invalid" | "encrypted" | "placeholder" | "output";
