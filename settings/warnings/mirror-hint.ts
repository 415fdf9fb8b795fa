// The `mirror` command that a warning suggests. `--stack` works only if the stack file has all the settings.

import { formatCommand } from "../../lib/util/hints";
import { listServerArchitectures } from "../blocks/ecs-servers";
import type { Settings } from "../schema";

export interface MirrorUser {
  readonly settings: Settings;
  /** As a suggested command must name it. */
  readonly stack?: string | undefined;
  /** Whether the settings are in the user's own program, or may come from Pulumi ESC. */
  readonly hasExternalSettings?: boolean | undefined;
}

/** Completes a sentence such as "Copy Consul with". */
export function formatReleaseMirrorHint(
  { settings: { version, servers }, stack, hasExternalSettings }: MirrorUser,
  region: string,
  to = "oss://BUCKET/consul",
): string {
  if (!hasExternalSettings) return formatForStackFile(`--to ${to}`, stack);

  const flags = `--version ${version} --to ${to} --region ${region}`;
  const architectures = servers?.platform === "ecs" ? listServerArchitectures(servers) : ["amd64"];
  const runs = architectures.map((arch) => (arch === "amd64" ? flags : `${flags} --arch ${arch}`));

  // One checksum cannot fit two architectures.
  return formatForManualEdit(...runs) + (runs.length > 1 ? ", except for downloadSha256" : "");
}

/** Completes a sentence such as "Copy the images with". */
export function formatImageMirrorHint({
  settings: { version, agents },
  stack,
  hasExternalSettings,
}: MirrorUser): string {
  if (!hasExternalSettings) return formatForStackFile("--image REGISTRY", stack);

  const addOnFlags = (["cache", "controller"] as const)
    .filter((name) => agents?.platform === "kubernetes" && agents[name].enabled)
    .map((name) => `--with-${name}`);
  return formatForManualEdit([`--version ${version} --image REGISTRY`, ...addOnFlags].join(" "));
}

function formatForStackFile(flags: string, stack = "STACK"): string {
  return `\`${formatCommand("mirror", `--stack ${stack} ${flags}`)}\``;
}

function formatForManualEdit(...runs: string[]): string {
  const commands = runs.map((flags) => formatCommand("mirror", flags));
  return `\`${commands.join(" && ")}\` and use the settings that it prints`;
}
