import { AckClusterDetail, usesTerway } from "../../../lib/alicloud/ack-queries";
import { CloudApi } from "../../../lib/alicloud/api";
import type { KubernetesApi } from "../../../lib/kubernetes/api";
import { readTerwayConfig } from "../../../lib/kubernetes/terway";
import { Warn } from "./model";

/**
 * Finds the vSwitches from which Terway takes the addresses of pods. ACK reports them in a deprecated field, so this
 * falls back to Terway's own configuration.
 * @returns none for Flannel, and undefined if they cannot be determined
 */
export async function findPodVswitchIds(
  api: CloudApi,
  cluster: AckClusterDetail,
  kubernetes: KubernetesApi,
  warn: Warn,
): Promise<readonly string[] | undefined> {
  if (cluster.podVswitchIds.length > 0) return cluster.podVswitchIds;

  try {
    return (await usesTerway(api, cluster)) ? (await readTerwayConfig(kubernetes)).vswitchIds : [];
  } catch (error) {
    const reason = (error as Error).message;
    warn(
      `cannot find the vSwitches of Terway's pods (${reason}), so the servers prefer those of the nodes. Check that ` +
        "kube-system/eni-config lists none of the servers' vSwitches, or a pod can take an address before `pulumi up` does",
    );
    return undefined;
  }
}
