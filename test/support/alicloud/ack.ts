import { Account, FakeCluster } from "./account";
import { ErrorResponse, getNumberedPage, Handlers, Params } from "./handler";

export const ackHandlers: Handlers<"cs"> = {
  "cs:DescribeClustersForRegion": (account, params) => {
    const clusters = account.clusters.filter(({ region }) => region === params.id);
    const { items, paging } = getNumberedPage(account, params, clusters);
    return {
      clusters: items.map(renderCluster),
      page_info: { page_number: paging.PageNumber, page_size: paging.PageSize, total_count: paging.TotalCount },
    };
  },

  "cs:DescribeClusterDetail": (account, params) => {
    const cluster = getCluster(account, params);
    return {
      ...renderCluster(cluster),
      // The field is deprecated.
      ...(cluster.podVswitchIds.length > 0 && { parameters: { PodVswitchIds: JSON.stringify(cluster.podVswitchIds) } }),
      ...(cluster.hasOnlyDeprecatedFields && renderDeprecatedFields(cluster)),
      rrsa_config: { enabled: cluster.rrsaEnabled },
      master_url: JSON.stringify({
        api_server_endpoint: cluster.publicEndpoint ?? "",
        intranet_api_server_endpoint: cluster.privateEndpoint ?? "",
      }),
    };
  },

  "cs:DescribeClusterNodePools": (account, params) => ({
    nodepools: getCluster(account, params).nodePools.map(({ name, vswitchIds, securityGroupIds, hasAutoScaling }) => ({
      nodepool_info: { name },
      auto_scaling: { enable: hasAutoScaling },
      scaling_group: {
        vswitch_ids: vswitchIds,
        security_group_id: securityGroupIds[0] ?? "",
        security_group_ids: securityGroupIds,
      },
    })),
  }),

  "cs:ListClusterAddonInstances": (account, params) => ({
    addons: getCluster(account, params).addons.map((addon) => ({ ...addon, state: "active" })),
  }),

  "cs:DescribeClusterUserKubeconfig": (account, params, caller) => {
    const cluster = getCluster(account, params);
    return { config: (caller ?? cluster).kubeconfig };
  },
};

function getCluster(account: Account, params: Params): FakeCluster {
  const cluster = account.clusters.find(({ id }) => id === params.id);
  if (!cluster) throw new ErrorResponse(404, "ErrorClusterNotFound");
  return cluster;
}

function renderCluster(cluster: FakeCluster): object {
  return {
    cluster_id: cluster.id,
    name: cluster.name,
    region_id: cluster.region,
    state: cluster.state,
    cluster_type: "ManagedKubernetes",
    profile: cluster.profile,
    current_version: cluster.version,
    vpc_id: cluster.vpcId,
    vswitch_ids: cluster.vswitchIds,
    security_group_id: cluster.securityGroupId,
    container_cidr: cluster.podCidr ?? "",
    service_cidr: cluster.serviceCidr,
  };
}

function renderDeprecatedFields({ podCidr = "", serviceCidr, vswitchIds }: FakeCluster): object {
  return {
    container_cidr: "",
    service_cidr: "",
    vswitch_ids: [],
    vswitch_id: vswitchIds.join(),
    parameters: { ContainerCIDR: podCidr, ServiceCIDR: serviceCidr },
  };
}
