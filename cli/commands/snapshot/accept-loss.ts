import { acceptedClusterKey, isForeignCluster } from "../../../lib/snapshots/cluster";
import { Operation } from "../../operation/runner";
import { SnapshotContext } from "../../snapshots/context";
import { readRecordedClusterId } from "../../snapshots/data-loss";
import { sendAll, waitForCluster } from "./cluster";
import { createOperation } from "./operation";

/** Makes the cluster that formed after a data loss the stack's own. */
export function acceptLoss(context: SnapshotContext): Operation {
  return createOperation(context, "accept-loss", async () => {
    const cluster = await waitForCluster(context);
    if (!isForeignCluster(cluster, readRecordedClusterId(context))) {
      return { exitCode: 0, lines: ["No data loss was detected."], json: { ok: true, changed: false } };
    }

    return {
      lines: [
        `Keep the new cluster of ${context.name} without the data that was lost.`,
        "Its snapshots will count as `latest`. The earlier ones can still be restored by ID.",
      ],
      question: "Accept the loss?",
      json: {},
      fingerprint: cluster.clusterId,
      apply: async () => {
        await acceptCluster(context, cluster.clusterId);
        return { exitCode: 0, lines: ["Accepted the new cluster."], json: { ok: true, changed: true } };
      },
    };
  });
}

export function acceptCluster(context: SnapshotContext, clusterId: string): Promise<void> {
  return sendAll(context, [{ method: "PUT", path: `kv/${acceptedClusterKey}`, body: Buffer.from(clusterId) }]);
}
