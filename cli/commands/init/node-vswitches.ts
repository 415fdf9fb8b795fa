import type { AckCluster, NodePool } from "../../../lib/alicloud/ack-queries";
import type { VSwitch } from "../../../lib/alicloud/vpc-queries";
import type { KubernetesApi } from "../../../lib/kubernetes/api";
import { listAgentAddresses } from "../../../lib/kubernetes/node";
import { cidrContains } from "../../../lib/util/ip";
import { Warn } from "./model";

interface NodeSources {
  readonly cluster: AckCluster;
  readonly pools: readonly NodePool[];
  /** All of the cluster's VPC. */
  readonly vswitches: readonly VSwitch[];
  readonly kubernetes: KubernetesApi;
}

/** Finds the vSwitches of the node pools, and those of other nodes, such as Karpenter's or attached instances. */
export async function findNodeVswitchIds(sources: NodeSources, warn: Warn): Promise<string[]> {
  const poolIds = sources.pools.flatMap(({ vswitchIds }) => vswitchIds);
  if (poolIds.length === 0) {
    warn("the cluster has no node pool, so allowedCidrs.nodes lists the vSwitches of its control plane");
  }
  const listedIds = poolIds.length > 0 ? poolIds : sources.cluster.vswitchIds;

  const otherIds = (await locateNodes(sources, warn)).filter((id) => !listedIds.includes(id));
  if (otherIds.length > 0) {
    warn(
      `there are nodes in ${otherIds.join(", ")}, which no node pool lists. allowedCidrs.nodes covers them. Add any ` +
        "other vSwitch in which nodes can start, and check that their security group admits TCP and UDP 8301 from " +
        "the servers and the other nodes",
    );
  }
  return [...listedIds, ...otherIds];
}

/** @returns the IDs of the vSwitches that have a node now */
async function locateNodes({ cluster, vswitches, kubernetes }: NodeSources, warn: Warn): Promise<string[]> {
  const addresses = await listAgentAddresses(kubernetes).catch((error: unknown): string[] => {
    warn(`cannot list the cluster's nodes (${(error as Error).message}). Check that allowedCidrs.nodes covers them`);
    return [];
  });

  const outside = addresses.find((address) => !vswitches.some(({ cidr }) => cidrContains(cidr, address)));
  if (outside !== undefined) {
    warn(`there are nodes outside ${cluster.vpcId}, such as ${outside}. Add their networks to allowedCidrs.nodes`);
  }
  return vswitches.filter(({ cidr }) => addresses.some((address) => cidrContains(cidr, address))).map(({ id }) => id);
}
