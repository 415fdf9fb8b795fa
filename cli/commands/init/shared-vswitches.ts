// Servers admit their nodes by vSwitch. A new server in such a vSwitch could reach those of another environment.

import { listClusters, listNodePools } from "../../../lib/alicloud/ack-queries";
import { CloudApi } from "../../../lib/alicloud/api";
import { AccessDeniedError, ignoreNotFound } from "../../../lib/alicloud/errors";
import { cidrsOverlap, isCovered } from "../../../lib/util/ip";
import type { DeclaredServers } from "../../project/related-stacks";
import { Network, Server, VSwitch, Warn } from "./model";

/** Marks the vSwitches that the servers of another stack admit, or that have the nodes of another ACK cluster. */
export async function markSharedVswitches(
  api: CloudApi,
  network: Network,
  otherStacks: readonly DeclaredServers[],
  warn: Warn,
): Promise<Network> {
  const clusterNames = await findNodeVswitchesOfOthers(api, network, warn);
  const allowLists = otherStacks.flatMap(({ stack, allowLists }) => allowLists.map((cidrs) => ({ stack, cidrs })));

  const describe = ({ id, cidr, usedBy }: VSwitch): VSwitch["shared"] => {
    const admitting = allowLists.filter(({ cidrs }) => admits(cidrs, cidr));
    // Servers that admit this cluster's nodes gain nothing if the new servers stay away.
    const separate = admitting.find(({ cidrs }) => !network.nodeCidrs.every((nodes) => isCovered(nodes, cidrs)));
    const cluster = clusterNames.get(id);

    if (separate) return { reason: `the servers of ${separate.stack} admit ${id}`, isExcluded: !usedBy.nodes };
    if (cluster !== undefined) return { reason: `${id} has the nodes of ${cluster}`, isExcluded: !usedBy.nodes };
    return admitting[0] && { reason: `the servers of ${admitting[0].stack} admit ${id}`, isExcluded: false };
  };
  return { ...network, vswitches: network.vswitches.map((vswitch) => ({ ...vswitch, shared: describe(vswitch) })) };
}

function admits(allowList: readonly string[], cidr: string): boolean {
  return allowList.some((allowed) => cidrsOverlap(allowed, cidr));
}

/** Their stacks may be in another project, or not exist yet. @returns the name of a cluster, by vSwitch ID */
async function findNodeVswitchesOfOthers(
  api: CloudApi,
  { clusterId, vpcId }: Network,
  warn: Warn,
): Promise<Map<string, string>> {
  const names = new Map<string, string>();
  try {
    const others = (await listClusters(api)).filter((cluster) => cluster.vpcId === vpcId && cluster.id !== clusterId);
    for (const { id, name } of others) {
      // The cluster may have been deleted since it was listed.
      const pools = (await ignoreNotFound(listNodePools(api, id))) ?? [];
      for (const vswitchId of pools.flatMap((pool) => pool.vswitchIds)) names.set(vswitchId, name);
    }
  } catch (error) {
    if (!(error instanceof AccessDeniedError)) throw error;
    warn(`cannot check that the servers' vSwitches have no nodes of another cluster: ${error.message}`);
  }
  return names;
}

export function warnAboutSharedVswitches(
  servers: readonly Server[],
  otherStacks: readonly DeclaredServers[],
  warn: Warn,
): void {
  for (const other of otherStacks) {
    const names = servers.filter(({ address }) => admits(other.allowLists.flat(), address)).map(({ name }) => name);
    if (names.length === 0) continue;

    warn(
      `the servers of ${other.stack} admit ${names.join(", ")}, as they do nodes of this cluster. To separate the ` +
        "stacks, give each cluster vSwitches of its own, and list only those in allowedCidrs",
    );
  }
}
