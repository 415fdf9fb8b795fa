// The last step of a failover: removing the instances that the standby imported from the lost region.

import { retryTransient } from "../../../lib/consul/api/retry";
import { DeadImport, findDeadImports, removeDeadImport } from "../../../lib/restore/peer-imports";
import { formatCommand } from "../../../lib/util/hints";
import { formatReference, formatStackOptions } from "../../deployment/hints";
import { showProgress } from "../../framework/output";
import { SnapshotContext } from "../../snapshots/context";
import { Snapshot } from "../../snapshots/select";
import { captureCluster } from "./capture";
import { LeaderCluster } from "./cluster";
import { formatAffected, toAffected } from "./plan";

/** For a restore that is resumed after its writes. Its record does not say whether this step succeeded. */
export async function findRemainingImports(
  context: SnapshotContext,
  { summary }: Snapshot,
  cluster: LeaderCluster,
): Promise<DeadImport[]> {
  if (summary.clusterId === cluster.clusterId) return [];

  const capture = await captureCluster(context, cluster);
  return retryTransient(() => findDeadImports(context.consul.send, summary, capture.summary));
}

export function formatDeadImports(imports: readonly DeadImport[]): string[] {
  const effect = "is the source, so its imported instances will be removed, and from Consul 2.0.4 its peering too";
  return formatAffected(toAffected(imports.map(({ peer }) => peer)), "peer", effect);
}

/** @returns a warning for each peering that had to be deleted */
export async function removeDeadImports(
  context: SnapshotContext,
  imports: readonly DeadImport[],
  signal: AbortSignal,
): Promise<string[]> {
  const warnings: string[] = [];

  for (const dead of imports) {
    showProgress(`removing the instances imported from ${dead.peer}`);
    const result = await removeDeadImport(context.consul.send, dead, signal).catch((cause: unknown) => {
      signal.throwIfAborted();
      throw new Error(
        `the data was written, but the instances imported from ${dead.peer} may still be served: ${(cause as Error).message}. ` +
          `Check \`${formatCommand("status", formatStackOptions(context))}\`, then run this command again to finish`,
        { cause },
      );
    });

    if (result === "peering-deleted") {
      warnings.push(
        `the peering with ${dead.peer} was deleted to remove its instances. ` +
          `When that peer is back, run \`${formatCommand("peer", `connect ${formatReference(context)} PEER_STACK`)}\``,
      );
    }
  }
  return warnings;
}
