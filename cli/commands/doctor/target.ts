import type { CloudConfig } from "../../../lib/alicloud/config";
import type { PlainSettings } from "../../../settings";
import { projectDir } from "../../project/paths";
import type { Finding } from "./check";
import { readProgramTarget, selectProgram } from "./program-target";
import { readStackConfig } from "./stack-config";
import { readStackFileTarget } from "./stack-file-target";

/** What a stack is about to deploy, as far as that can be determined. */
export interface Target {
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
}

export type UnusableReason = "invalid" | "encrypted" | "placeholder" | "output";

/**
 * Reads a stack's settings from its stack file, or from the user's own program. The stack need not exist in Pulumi.
 * @throws if there is no such stack file, or if it is not valid YAML
 */
export async function readTarget(stackRef: string, component?: string, directory = projectDir): Promise<Target> {
  const stackConfig = await readStackConfig(stackRef, directory);

  const program = selectProgram(directory, stackConfig.name);
  if (program !== undefined) return readProgramTarget(program, stackConfig, component);

  if (component !== undefined) throw new Error(`${stackRef} has no ConsulCluster resource: omit --component`);
  return readStackFileTarget(stackConfig);
}
