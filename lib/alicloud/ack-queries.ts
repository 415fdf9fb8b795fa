import { CloudApi } from "./api";
import { ignoreNotFound } from "./errors";
import { listByPageNumber } from "./paging";

export interface AckCluster {
  readonly id: string;
  readonly name: string;
  readonly region: string;
  /** Such as `running`, `initial` or `failed`. */
  readonly state: string;
  /** `Default`, `Edge`, `Serverless`, `Lingjun` or `Acs`. */
  readonly profile: string;
  readonly version: string;
  readonly vpcId: string;
  /** The vSwitches of the control plane. Those of the nodes are in the node pools. */
  readonly vswitchIds: readonly string[];
  readonly securityGroupId: string;
  /** Set with Flannel. With Terway, pods have addresses from vSwitches. */
  readonly podCidr: string | undefined;
  readonly serviceCidr: string;
}

export interface AckClusterDetail extends AckCluster {
  /** URLs of the API server. */
  readonly publicEndpoint: string | undefined;
  readonly privateEndpoint: string | undefined;
  /** With Terway, as chosen when the cluster was created. Its source is deprecated, so it can be empty anyway. */
  readonly podVswitchIds: readonly string[];
  /** Whether pods can assume RAM roles. */
  readonly rrsaEnabled: boolean;
}

export interface NodePool {
  readonly name: string;
  readonly vswitchIds: readonly string[];
  readonly securityGroupIds: readonly string[];
  readonly hasAutoScaling: boolean;
}

export interface Addon {
  /** Such as `coredns`, `managed-coredns`, `terway-eniip` or `kube-flannel-ds`. */
  readonly name: string;
  /** Such as `v1.9.3.10-7dfca203-aliyun`. */
  readonly version: string;
}

interface ClusterResponse {
  cluster_id: string;
  name?: string;
  region_id?: string;
  state?: string;
  profile?: string;
  current_version?: string;
  vpc_id?: string;
  vswitch_ids?: string[] | null;
  /** Separated by commas. */
  vswitch_id?: string;
  security_group_id?: string;
  container_cidr?: string;
  service_cidr?: string;
  /** JSON. Empty while the cluster is being created. */
  master_url?: string;
  parameters?: Partial<Record<string, string>> | null;
  rrsa_config?: { enabled?: boolean } | null;
}

interface NodePoolResponse {
  nodepool_info?: { name?: string };
  auto_scaling?: { enable?: boolean } | null;
  scaling_group?: { vswitch_ids?: string[] | null; security_group_id?: string; security_group_ids?: string[] | null };
}

export async function findCluster(api: CloudApi, id: string): Promise<AckClusterDetail | undefined> {
  const response = await ignoreNotFound(api.call<ClusterResponse>("cs:DescribeClusterDetail", { ClusterId: id }));
  if (response === undefined) return undefined;

  const urls = JSON.parse(omitEmpty(response.master_url) ?? "{}") as Partial<Record<string, string>>;
  return {
    ...toCluster(response),
    publicEndpoint: omitEmpty(urls.api_server_endpoint),
    privateEndpoint: omitEmpty(urls.intranet_api_server_endpoint),
    podVswitchIds: parseIds(response.parameters?.PodVswitchIds),
    rrsaEnabled: response.rrsa_config?.enabled === true,
  };
}

/** `parameters` is free-form, so anything but a JSON list counts as empty. */
function parseIds(json = ""): string[] {
  try {
    const ids: unknown = JSON.parse(json);
    return Array.isArray(ids) ? ids.map(String) : [];
  } catch {
    return [];
  }
}

export function listClusters(api: CloudApi): Promise<AckCluster[]> {
  return listByPageNumber(async (page_number) => {
    const page = await api.call<{ clusters?: ClusterResponse[] | null; page_info?: { total_count?: number } }>(
      "cs:DescribeClustersForRegion",
      { RegionId: api.region, page_number, page_size: 50 },
    );
    return { items: page.clusters?.map(toCluster), total: page.page_info?.total_count };
  });
}

/** An older cluster may have its networks only in the deprecated `vswitch_id` and `parameters`. */
function toCluster(response: ClusterResponse): AckCluster {
  const vswitchIds = response.vswitch_ids?.length ? response.vswitch_ids : omitEmpty(response.vswitch_id)?.split(",");

  return {
    id: response.cluster_id,
    name: response.name ?? "",
    region: response.region_id ?? "",
    state: response.state ?? "",
    profile: omitEmpty(response.profile) ?? "Default",
    version: response.current_version ?? "",
    vpcId: response.vpc_id ?? "",
    vswitchIds: vswitchIds ?? [],
    securityGroupId: response.security_group_id ?? "",
    podCidr: omitEmpty(response.container_cidr) ?? omitEmpty(response.parameters?.ContainerCIDR),
    serviceCidr: omitEmpty(response.service_cidr) ?? response.parameters?.ServiceCIDR ?? "",
  };
}

export async function listNodePools(api: CloudApi, clusterId: string): Promise<NodePool[]> {
  const { nodepools } = await api.call<{ nodepools?: NodePoolResponse[] | null }>("cs:DescribeClusterNodePools", {
    ClusterId: clusterId,
  });

  return (nodepools ?? []).map(({ nodepool_info: info, scaling_group: group, auto_scaling: autoScaling }) => {
    const groupIds = [...(group?.security_group_ids ?? []), group?.security_group_id ?? ""];
    return {
      name: info?.name ?? "",
      vswitchIds: group?.vswitch_ids ?? [],
      securityGroupIds: [...new Set(groupIds)].filter((id) => id !== ""),
      hasAutoScaling: autoScaling?.enable ?? false,
    };
  });
}

export async function listAddons(api: CloudApi, clusterId: string): Promise<Addon[]> {
  const { addons } = await api.call<{ addons?: Partial<Addon>[] | null }>("cs:ListClusterAddonInstances", {
    ClusterId: clusterId,
  });
  return (addons ?? []).map(({ name = "", version = "" }) => ({ name, version }));
}

export async function usesTerway(api: CloudApi, { id, podCidr }: AckClusterDetail): Promise<boolean> {
  return podCidr === undefined || (await listAddons(api, id)).some(({ name }) => name.startsWith("terway"));
}

/**
 * Returns the caller's kubeconfig for a cluster. It is secret.
 * @param options.minutes requests temporary credentials, valid for 15 to 4320 minutes
 */
export async function getKubeconfig(
  api: CloudApi,
  clusterId: string,
  options: { readonly privateEndpoint?: boolean | undefined; readonly minutes?: number } = {},
): Promise<string> {
  const { config } = await api.call<{ config: string }>("cs:DescribeClusterUserKubeconfig", {
    ClusterId: clusterId,
    PrivateIpAddress: options.privateEndpoint ?? false,
    TemporaryDurationMinutes: options.minutes,
  });
  return config;
}

function omitEmpty(value: string | undefined): string | undefined {
  return value === "" ? undefined : value;
}
