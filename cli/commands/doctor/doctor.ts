import { UsageError } from "../../framework/command";
import { checkImageTags, imageTagCheckId } from "./checks/image-tag";
import { otherClustersCheck, reportUnseenGossip } from "./checks/other-clusters";
import { releaseCheck } from "./checks/release";
import { checkPlaceholders, checkSettings, findPlaceholders } from "./checks/settings";
import { checkCloud, cloudCheckIds } from "./cloud";
import { checkApiServer } from "./api-server";
import { attempt, createBlockedError, reportBlocked, tolerateUnknown, withId } from "./findings";
import { imagePullCheckId } from "./image-pull/check";
import type { PullOptions } from "./image-pull/wait";
import { kubernetesCheckIds } from "./kubernetes";
import { nodeAddressesCheckId } from "./kubernetes-node-addresses";
import { createResult, DoctorResult } from "./report";
import type { PlannedStack } from "./target";

export interface DoctorOptions {
  /** IDs of checks to leave out. */
  readonly skip?: readonly string[] | undefined;
  readonly allowUnknown?: boolean | undefined;
  /** The value of `--context`. */
  readonly context?: string | undefined;
  /** Set for `--pull-images`. */
  readonly pull?: PullOptions | undefined;
}

export const checkIds: readonly string[] = [
  "settings",
  "placeholders",
  ...cloudCheckIds,
  ...kubernetesCheckIds,
  imageTagCheckId,
  imagePullCheckId,
];

/** If one of these is unknown, for whatever reason, the exit code stays as it is. */
const advisoryCheckIds: readonly string[] = [releaseCheck.id, nodeAddressesCheckId, imageTagCheckId];

export function validateCheckIds(ids: readonly string[]): void {
  const unknownId = ids.find((id) => !checkIds.includes(id));
  if (unknownId !== undefined) {
    throw new UsageError(`no check named ${unknownId}. The checks are: ${checkIds.join(", ")}`);
  }
}

/** Runs every check that applies to the stack. Without `pull`, it changes nothing. */
export async function runDoctor(
  stack: string,
  original: PlannedStack,
  options: DoctorOptions = {},
): Promise<DoctorResult> {
  const { skip = [], allowUnknown = false, context } = options;
  const pull = skip.includes(imagePullCheckId) ? undefined : options.pull;

  const placeholders = findPlaceholders(skip.includes("placeholders") ? undefined : original.settings);
  const unusable = new Map(original.unusable);
  // The stand-in for an encrypted value may look like an example.
  for (const path of unusable.keys()) placeholders.delete(path);
  for (const path of placeholders.keys()) unusable.set(path, "placeholder");
  const target = { ...original, stack, unusable };

  const [cloud, kubernetes, imageTags] = await Promise.all([
    checkCloud(target, skip, context),
    checkApiServer(stack, target, context, skip, pull),
    // A pull proves more, and works if only the nodes reach the registry.
    pull || skip.includes(imageTagCheckId) ? [] : attempt(() => checkImageTags(target)),
  ]);

  const checks = [
    ...withId("settings", checkSettings(target)),
    ...(target.settings
      ? withId("placeholders", checkPlaceholders(placeholders))
      : reportBlocked(["placeholders"], createBlockedError("settings"))),
    ...cloud.checks,
    ...withId(otherClustersCheck.id, await reportUnseenGossip(target)),
    ...kubernetes,
    ...withId(imageTagCheckId, imageTags),
  ]
    .filter(({ id }) => !skip.includes(id))
    .map((check) => (advisoryCheckIds.includes(check.id) ? tolerateUnknown(check) : check));

  const { monthlyCost } = cloud;
  const result = createResult({ stack, checks, skip, allowUnknown, monthlyCost, secrets: target.secrets });
  return options.pull?.signal?.aborted ? { ...result, ok: false } : result;
}
