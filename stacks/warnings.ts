import * as pulumi from "@pulumi/pulumi";
import { unknownInPlan } from "../components/lifecycle";
import { getRun } from "../components/pulumi/run";
import type { Settings } from "../settings";
import { isSecretSetting, listStackWarnings } from "../settings/loading/load";
import { listExpiryWarnings } from "./expiry";
import type { ConsulOutputs } from "./outputs";
import { listStackSizeWarnings } from "./size-limits";

/**
 * Adds the `warnings` output. Pulumi prints warnings before the outputs, which fill several screens, and prints the
 * outputs in alphabetical order. This one is therefore the last thing that an update shows.
 */
export function withWarnings<Outputs extends ConsulOutputs>(
  outputs: Outputs,
  settings: Settings,
): Outputs & { warnings: pulumi.Output<string[]> } {
  const settingWarnings = new Set(listStackWarnings(settings).map(hideSecretValue));
  const { fileWarnings } = getRun();

  const warnings = outputs.expiry.apply((expiry) => [
    ...fileWarnings,
    ...settingWarnings,
    ...listStackSizeWarnings(),
    ...listExpiryWarnings(expiry, settings.certificates.warnDays),
  ]);
  return { ...outputs, warnings: unknownInPlan(warnings) };
}

/** A warning starts with its setting and may quote the value. Pulumi masks secrets in a log, but not in an output. */
function hideSecretValue(warning: string): string {
  const key = /^consul:(\w+)/.exec(warning)?.[1];
  if (key === undefined || !isSecretSetting(key)) return warning;

  return `consul:${key} has a warning, which is not repeated here because the setting has a secret. See above`;
}
