import type { Money } from "../../../lib/alicloud/account-queries";
import { createCloudApi } from "../../../lib/alicloud/api";
import { Check, hasFailure } from "../../report/finding";
import { accountChecks, checkIdentity } from "./checks/account";
import { allowedCidrsCheck } from "./checks/allowed-cidrs";
import { backupNamesCheck } from "./checks/backup-names";
import { billingCheck } from "./checks/billing";
import { bucketCheck } from "./checks/bucket";
import { clusterChecks, coreDnsCheck } from "./checks/cluster";
import { costCheck, estimateMonthlyCost } from "./checks/cost";
import { dryRunCheck } from "./checks/dry-run";
import { instanceChecks } from "./checks/instances";
import { mirrorCheck } from "./checks/mirror";
import { networkChecks } from "./checks/network";
import { otherClustersCheck } from "./checks/other-clusters";
import { releaseCheck } from "./checks/release";
import { securityGroupCheck } from "./checks/security-group";
import { cacheCalls, CloudCheck, Context, createUnusableError } from "./context";
import { attempt, createBlockedError, reportBlocked, withId } from "./findings";
import type { PlannedStack } from "./target";

/** In the order of the report. A check comes after those that its `after` names. */
const checks: readonly CloudCheck[] = [
  ...accountChecks,
  billingCheck,
  backupNamesCheck,
  bucketCheck,
  ...instanceChecks,
  ...networkChecks,
  mirrorCheck,
  releaseCheck,
  ...clusterChecks,
  allowedCidrsCheck,
  coreDnsCheck,
  securityGroupCheck,
  otherClustersCheck,
  dryRunCheck,
  costCheck,
];

export const cloudCheckIds: readonly string[] = ["identity", ...checks.map(({ id }) => id)];

export interface CloudResults {
  readonly checks: readonly Check[];
  readonly monthlyCost?: Money | undefined;
}

/** Runs the checks that apply to the stack, concurrently. */
export async function checkCloud(
  { settings, unusable, directory, cloud, stack, hasExternalSettings }: Omit<PlannedStack, "findings" | "secrets">,
  skip: readonly string[],
  kubeContext?: string,
): Promise<CloudResults> {
  const selected = checks.filter(({ id }) => !skip.includes(id));
  const allIds = cloudCheckIds.filter((id) => !skip.includes(id));
  if (settings === undefined) return { checks: reportBlocked(allIds, createBlockedError("settings")) };

  // A block that was left out because it is invalid might have made a check apply.
  const findMissingBlock = ({ blocks }: CloudCheck) => [...unusable].find(([path]) => blocks.includes(path));
  const applicable = selected.filter((check) => check.applies(settings) || findMissingBlock(check));
  if (applicable.length === 0 && settings.backups?.bucket === undefined) return { checks: [] };

  const ids = applicable.map(({ id }) => id);
  if (cloud === undefined) {
    const error = createBlockedError("settings", "the configuration of the alicloud provider could not be read");
    return { checks: reportBlocked(allIds.includes("identity") ? ["identity", ...ids] : ids, error) };
  }

  const context: Context = {
    settings,
    unusable,
    directory,
    stack,
    hasExternalSettings,
    kubeContext,
    cloud,
    api: cacheCalls(createCloudApi(cloud)),
  };
  const identity = skip.includes("identity") ? [] : withId("identity", await attempt(() => checkIdentity(context.api)));
  if (hasFailure(identity)) {
    return { checks: [...identity, ...reportBlocked(ids, createBlockedError("identity"))] };
  }

  const running = new Map<string, Promise<Check[]>>();
  for (const check of applicable) {
    const findings = attempt(async () => {
      const missingBlock = findMissingBlock(check);
      if (missingBlock && !check.applies(settings)) throw createUnusableError(...missingBlock);

      for (const id of check.after ?? []) {
        if (hasFailure((await running.get(id)) ?? [])) throw createBlockedError(id);
      }
      return check.run(context);
    });
    running.set(
      check.id,
      findings.then((results) => withId(check.id, results)),
    );
  }

  const results = (await Promise.all(running.values())).flat();
  const hasCost = results.some(({ id, status }) => id === costCheck.id && status === "ok");
  return { checks: [...identity, ...results], monthlyCost: hasCost ? await estimateMonthlyCost(context) : undefined };
}
