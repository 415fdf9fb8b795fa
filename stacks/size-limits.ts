import * as pulumi from "@pulumi/pulumi";
import { getOperation } from "../components/pulumi/run";
import type { Settings } from "../settings";
import { checkSize, listSizeWarnings, measureAclSecret, measureConfig } from "../settings/size-limits";
import { getStackName } from "./token-owner";

/**
 * Warns near a limit. If the config is over its own, the program has not started, unless the system is not Linux.
 * @throws if Kubernetes would reject the Secret with the ACL objects
 */
export function checkStackSize(settings: Settings): void {
  if (getOperation() !== "update") return;

  checkSize(measureAclSecret(settings, getStackName()));
  for (const warning of listStackSizeWarnings(settings)) void pulumi.log.warn(warning);
}

export function listStackSizeWarnings(settings: Settings): string[] {
  return listSizeWarnings([measureAclSecret(settings, getStackName()), measureConfig(pulumi.runtime.allConfig())]);
}
