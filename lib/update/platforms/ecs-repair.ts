// What an update repairs on ECS servers although their resources have no diff.

import type { QuorumPassed } from "../../consul/quorum";
import { runStep } from "../run";
import { steps } from "../steps";
import type { EcsUpdate } from "../update";

/**
 * A server with an outdated configuration is left out: it gets its programs with the new one.
 * @returns a reason to probe again for each server that was changed
 */
export async function sendMissingPrograms(update: EcsUpdate, cluster: QuorumPassed): Promise<string[]> {
  const reasons: string[] = [];
  for (const server of cluster.withoutPrograms) {
    const userData = await update.getUserData(server);
    if (userData === undefined || userData.config !== cluster.configDigests.get(server)) continue;

    await runStep(update, steps.sendPrograms, server, userData);
    reasons.push(`${server} has not confirmed that it has its programs`);
  }
  return reasons;
}
