// The addresses and security groups from which a cluster's nodes and pods reach an agent.

import { AckCluster, listNodePools, usesTerway } from "../../../../lib/alicloud/ack-queries";
import type { Source } from "../../../../lib/alicloud/security-group-rules";
import { findVSwitch } from "../../../../lib/alicloud/vpc-queries";
import { ports } from "../../../../lib/consul/config/node-config";
import { connectToApi } from "../../../../lib/kubernetes/api";
import { readTerwayConfig } from "../../../../lib/kubernetes/terway";
import { resolveClusterAccess } from "../../../deployment/cluster-access";
import { Context, requireSettings } from "../context";
import { BlockedError, createBlockedError } from "../findings";
import { getCluster } from "./cluster";

export interface Pool {
  readonly label: string;
  readonly groupIds: readonly string[];
  readonly vswitchIds: readonly string[];
}

/**
 * What a node pool does not name, it takes from the cluster.
 * @param cluster defaults to that of the stack
 */
export async function listPools(context: Context, cluster?: AckCluster): Promise<Pool[]> {
  const { id, securityGroupId, vswitchIds } = cluster ?? (await getCluster(context));
  const pools = await listNodePools(context.api, id);
  if (pools.length === 0) return [{ label: "the nodes", groupIds: [securityGroupId], vswitchIds }];

  return pools.map((pool) => ({
    label: `the node pool ${pool.name}`,
    groupIds: pool.securityGroupIds.length > 0 ? pool.securityGroupIds : [securityGroupId],
    vswitchIds: pool.vswitchIds.length > 0 ? pool.vswitchIds : vswitchIds,
  }));
}

export async function listNodeSources(context: Context, pools: readonly Pool[]): Promise<Source[]> {
  const sources = await Promise.all(
    pools.map(({ vswitchIds, groupIds }) => listSources(context, vswitchIds, groupIds)),
  );
  return sources.flat();
}

export async function listPodSources(context: Context): Promise<Source[]> {
  const cluster = await getCluster(context);
  if (cluster.podCidr === undefined || (await usesTerway(context.api, cluster))) return listTerwaySources(context);

  // With Flannel, a request may have its pod's address, which is in no group, or after NAT its node's.
  return [{ cidr: cluster.podCidr, groupIds: [] }, ...(await listNodeSources(context, await listPools(context)))];
}

async function listTerwaySources(context: Context): Promise<Source[]> {
  requireSettings(context, "cluster");
  const { settings, cloud, kubeContext } = context;
  const { cluster } = settings;
  if (cluster === undefined) throw createBlockedError("cluster");

  const { vswitchIds, securityGroupIds } = await resolveClusterAccess({ cluster, cloud }, kubeContext)
    .then(async (access) => readTerwayConfig(await connectToApi(access)))
    .catch((error: unknown) => {
      throw createTerwayError((error as Error).message);
    });

  const sources = await listSources(context, vswitchIds, securityGroupIds.length > 0 ? securityGroupIds : undefined);
  if (sources.length === 0) throw createTerwayError("kube-system/eni-config names no vSwitch that exists");
  return sources;
}

function createTerwayError(reason: string): BlockedError {
  return new BlockedError(
    `cannot find the security groups and addresses of Terway's pods: ${reason}`,
    "Run doctor with access to the ConfigMap kube-system/eni-config, or check yourself that every node pool admits " +
      `TCP ${ports.http} from the pods.`,
  );
}

async function listSources(
  { api }: Context,
  vswitchIds: readonly string[],
  groupIds: Source["groupIds"],
): Promise<Source[]> {
  const vswitches = await Promise.all(vswitchIds.map((id) => findVSwitch(api, id)));
  return vswitches.filter((vswitch) => vswitch !== undefined).map(({ cidr }) => ({ cidr, groupIds }));
}
