import { AckClusterDetail, getKubeconfig, listNodePools, NodePool } from "../../../lib/alicloud/ack-queries";
import { CloudApi } from "../../../lib/alicloud/api";
import { AccessDeniedError } from "../../../lib/alicloud/errors";
import * as vpc from "../../../lib/alicloud/vpc-queries";
import { connectToApi, KubernetesApi } from "../../../lib/kubernetes/api";
import { formatDocsPath } from "../../../lib/util/hints";
import { cidrContains } from "../../../lib/util/ip";
import { Network, VSwitch, Warn } from "./model";
import { findNodeVswitchIds } from "./node-vswitches";
import { findPodVswitchIds } from "./pod-vswitches";

/** Describes the VPC of a cluster, and the addresses and security group of its nodes. */
export async function discoverNetwork(api: CloudApi, cluster: AckClusterDetail, warn: Warn): Promise<Network> {
  const [pools, found] = await Promise.all([listNodePools(api, cluster.id), vpc.listVSwitches(api, cluster.vpcId)]);
  const available = found.filter(({ status }) => status === "Available");
  const reachesInternet = await checkInternetAccess(api, cluster.vpcId, available, warn);

  const kubernetes = connectOnDemand(api, cluster);
  const nodeVswitchIds = await findNodeVswitchIds({ cluster, pools, vswitches: found, kubernetes }, warn);
  const podVswitchIds = await findPodVswitchIds(api, cluster, kubernetes, warn);

  const vswitches = available.map((vswitch): VSwitch => {
    const { id, zone, cidr, freeAddressCount } = vswitch;
    const nodes = nodeVswitchIds.includes(id);
    // A vSwitch without nodes is the likeliest to have been set aside for pods.
    const usedBy = { nodes, pods: podVswitchIds?.includes(id) ?? !nodes };
    return { id, zone, cidr, freeAddressCount, usedBy, reachesInternet: reachesInternet(vswitch) };
  });
  const listCidrs = (user: "nodes" | "pods") => vswitches.filter(({ usedBy }) => usedBy[user]).map(({ cidr }) => cidr);

  if (listCidrs("nodes").length === 0) {
    throw new Error(`${cluster.vpcId} has none of the vSwitches of the cluster's nodes: ${nodeVswitchIds.join(", ")}`);
  }

  return {
    clusterId: cluster.id,
    clusterName: cluster.name,
    kubernetesVersion: cluster.version,
    hasPublicEndpoint: cluster.publicEndpoint !== undefined,
    vpcId: cluster.vpcId,
    vswitches,
    nodeCidrs: listCidrs("nodes"),
    podCidrs: podVswitchIds === undefined ? [] : choosePodCidrs(cluster, listCidrs("pods")),
    nodeSecurityGroupId: chooseSecurityGroup(cluster, pools, warn),
  };
}

/** If ACK supplies no kubeconfig, each request fails with the reason. */
function connectOnDemand(api: CloudApi, { id, publicEndpoint }: AckClusterDetail): KubernetesApi {
  const options = { privateEndpoint: publicEndpoint === undefined, minutes: 15 };
  let connection: Promise<KubernetesApi> | undefined;

  return async (...request) => {
    connection ??= getKubeconfig(api, id, options).then((kubeconfig) => connectToApi({ kubeconfig }));
    return (await connection)(...request);
  };
}

/** Terway takes pod addresses from vSwitches, and Flannel from a block outside the VPC. */
function choosePodCidrs({ podCidr }: AckClusterDetail, vswitchCidrs: readonly string[]): readonly string[] {
  return vswitchCidrs.length > 0 || podCidr === undefined ? vswitchCidrs : [podCidr];
}

/** The stack can add rules to one group, so this picks the one that the most node pools are in. */
function chooseSecurityGroup(cluster: AckClusterDetail, pools: readonly NodePool[], warn: Warn): string | undefined {
  const getGroups = ({ securityGroupIds: ids }: NodePool) => (ids.length > 0 ? ids : [cluster.securityGroupId]);
  const countPools = (id: string) => pools.filter((pool) => getGroups(pool).includes(id)).length;

  const candidates = [cluster.securityGroupId, ...pools.flatMap(getGroups)].filter((id) => id !== "");
  const [chosen] = candidates.sort((a, b) => countPools(b) - countPools(a));
  if (chosen === undefined) {
    warn("the cluster reports no security group. Allow TCP and UDP 8301 from the servers to the nodes yourself");
    return undefined;
  }

  for (const pool of pools.filter((candidate) => !getGroups(candidate).includes(chosen))) {
    warn(
      `the node pool ${JSON.stringify(pool.name)} is not in the security group ${chosen}, to which the stack adds ` +
        `rules. Allow TCP and UDP 8301 from the servers and the other nodes in ${getGroups(pool).join(" or ")}`,
    );
  }
  return chosen;
}

type InternetCheck = (vswitch: vpc.VSwitch) => VSwitch["reachesInternet"];

async function checkInternetAccess(
  api: CloudApi,
  vpcId: string,
  vswitches: readonly vpc.VSwitch[],
  warn: Warn,
): Promise<InternetCheck> {
  const defaultRoutes = new Map<string, vpc.NextHop[]>();
  let snatEntries: vpc.SnatEntry[];
  try {
    snatEntries = await vpc.listSnatEntries(api, vpcId);
    for (const id of new Set(vswitches.map(({ routeTableId }) => routeTableId))) {
      if (id !== "") defaultRoutes.set(id, await vpc.listDefaultRoutes(api, id));
    }
  } catch (error) {
    if (!(error instanceof AccessDeniedError)) throw error;
    warn(
      `cannot check for a route to the internet: ${error.message}. Without one, see ${formatDocsPath("operations/mainland-china.md")}`,
    );
    return () => undefined;
  }

  return ({ id, cidr, routeTableId }) => {
    const hops = defaultRoutes.get(routeTableId);
    // A transit router or a firewall may or may not lead to the internet.
    if (hops?.some(({ type }) => type !== "NatGateway")) return undefined;

    const hasSnat = snatEntries.some(
      (entry) => entry.vswitchId === id || (entry.cidr && cidrContains(entry.cidr, cidr)),
    );
    return hasSnat && hops?.length !== 0;
  };
}

/** @param reserved addresses that other stack files claim */
export function createAddressCheck(
  api: CloudApi,
  reserved: readonly unknown[],
  warn: Warn,
): (vswitch: VSwitch, address: string) => Promise<boolean> {
  let isDenied = false;

  return async ({ id }, address) => {
    if (reserved.includes(address)) return false;
    try {
      return isDenied || (await vpc.isAddressFree(api, id, address));
    } catch (error) {
      if (!(error instanceof AccessDeniedError)) throw error;
      warn(`cannot check that the servers' addresses are free: ${error.message}. Check them in the VPC console`);
      isDenied = true;
      return true;
    }
  };
}
