// The state of a fake Alibaba Cloud account. Tests change it freely, also while the server runs.

import { AckClusterDetail, Addon, NodePool } from "../../../lib/alicloud/ack-queries";
import { Action } from "../../../lib/alicloud/actions";
import { Image, IngressRule, Instance, InstanceType } from "../../../lib/alicloud/ecs-queries";
import { NextHop, Route, SnatEntry, Vpc, VSwitch } from "../../../lib/alicloud/vpc-queries";
import type { FakeBucket } from "../fakes/bucket";

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] extends readonly (infer Item)[] ? Item[] : T[Key] };

export interface Account {
  region: string;
  /** As the billing API formats it. */
  balance: string;
  currency: string;
  /** `yes`, `none` or `unnecessary`. */
  realNameAuthentication: string;
  /** Undefined if the API does not report the quota. */
  maxVcpus: number | undefined;
  maxDailyCommands?: number | undefined;
  /** Defaults to the documented limit. */
  maxUserDataBytes?: number;
  /** For user data above that limit. Defaults to the documented code. */
  userDataErrorCode?: string;
  /** The vCPUs of instances other than those in `instances`. */
  otherVcpus: number;
  vpcs: Mutable<Vpc>[];
  vswitches: Mutable<VSwitch>[];
  /** Addresses of load balancers, pods and the like. Those of `instances` are also in use. */
  usedAddresses: string[];
  /** Each entry implies its NAT gateway. */
  snatEntries: (Mutable<SnatEntry> & { vpcId: string })[];
  disks: Pick<Instance, "id" | "name" | "tags">[];
  /** The next hop of 0.0.0.0/0, by route table ID. */
  defaultRoutes: Record<string, NextHop | undefined>;
  /** The other routes, which every route table has. */
  otherRoutes: Route[];
  images: Mutable<Image>[];
  instanceTypes: (Mutable<InstanceType> & { architecture: string; hourlyPrice: number })[];
  /** By zone. Instance types that are not listed are sold out. */
  stock: Record<string, { instanceTypes: string[]; diskCategories: string[] }>;
  hourlyPricePerGiB: number;
  instances: (Mutable<Instance> & { vpcId: string })[];
  securityGroups: { id: string; name?: string; vpcId: string; allowsMembers: boolean; ingressRules: IngressRule[] }[];
  keyPairs: string[];
  ramRoles: string[];
  /** The documents of custom RAM policies, by name. */
  ramPolicies: Record<string, string | undefined>;
  oss: {
    /** The region of each of the account's buckets, by name. */
    buckets: Record<string, string>;
    /** The buckets whose objects and policy can be read, by name. */
    contents?: Record<string, FakeBucket>;
    /** The buckets of other accounts. */
    foreignBuckets: string[];
    /** The code of an error with status 403, by operation. */
    errors: { ListBuckets?: string; GetBucketAcl?: string };
  };
  sessionManagerEnabled: boolean;
  clusters: FakeCluster[];
  /** Actions that fail for lack of a RAM permission. */
  denied: Action[];
  /** How many more calls of each action are throttled. */
  throttled: Partial<Record<Action, number>>;
  /** Actions that always fail with this error. */
  errors: Partial<Record<Action, { status: number; code: string }>>;
  /** Limits every page to this many items, whatever the request asks for. */
  maxPageSize: number;
}

export interface FakeCluster extends Mutable<AckClusterDetail> {
  addons: Mutable<Addon>[];
  nodePools: Mutable<NodePool>[];
  /** What DescribeClusterUserKubeconfig returns. Set it to the kubeconfig of an API server that the test runs. */
  kubeconfig: string;
  /** Whether ACK reports its networks only in `parameters` and `vswitch_id`. */
  hasOnlyDeprecatedFields?: boolean;
}

export const ackClusterId = "c7f3a9e1b5d24c68a0e4f2b6d8c1a3e57";
export const vpcId = "vpc-bp1k7q2m9x4c8v5n3z6w1";
export const nodeSecurityGroupId = "sg-bp1d4h8j2l6p0s3u7y9a";
export const imageId = "ubuntu_24_04_x64_20G_alibase_20260810.vhd";
const podCidr = "172.20.0.0/16";

/**
 * A healthy account: a VPC (10.16.0.0/16) with a NAT gateway and a vSwitch in each of three zones (10.16.0.0/24,
 * 10.16.1.0/24 and 10.16.2.0/24), and an ACK cluster whose nodes use those vSwitches.
 */
export function createAccount(region = "ap-southeast-1", zoneLetters = ["a", "b", "c"]): Account {
  const zones = zoneLetters.map((letter) => (/\d$/.test(region) ? `${region}${letter}` : `${region}-${letter}`));
  const routeTableId = "vtb-bp1r5t8w2e6y9u3i7o0p4";
  const natGatewayId = "ngw-bp1n3b6v9c2x5z8l1k4j7";
  const vswitches = zones.map((zone, i) => ({
    id: `vsw-bp1f6g9h2j5k8l1q4w7e${zoneLetters[i]}`,
    name: `nodes-${zoneLetters[i]}`,
    vpcId,
    zone,
    cidr: `10.16.${i}.0/24`,
    status: "Available",
    freeAddressCount: 240,
    routeTableId,
  }));
  const instanceTypes = [
    { id: "ecs.g7.large", vcpus: 2, memoryGiB: 8, architecture: "x86_64", hourlyPrice: 0.1 },
    { id: "ecs.g7.xlarge", vcpus: 4, memoryGiB: 16, architecture: "x86_64", hourlyPrice: 0.2 },
    { id: "ecs.g8i.large", vcpus: 2, memoryGiB: 8, architecture: "x86_64", hourlyPrice: 0.11 },
    { id: "ecs.u1-c1m2.large", vcpus: 2, memoryGiB: 4, architecture: "x86_64", hourlyPrice: 0.06 },
    { id: "ecs.g8y.large", vcpus: 2, memoryGiB: 8, architecture: "arm64", hourlyPrice: 0.08 },
  ];
  const createStock = () => ({
    instanceTypes: instanceTypes.map(({ id }) => id),
    diskCategories: ["cloud_essd", "cloud_auto", "cloud_essd_entry"],
  });

  return {
    region,
    balance: "12,500.00",
    currency: "USD",
    realNameAuthentication: "yes",
    maxVcpus: 100,
    otherVcpus: 12,
    vpcs: [{ id: vpcId, cidrs: ["10.16.0.0/16"] }],
    vswitches,
    usedAddresses: ["10.16.0.10"],
    snatEntries: vswitches.map(({ id }) => ({ natGatewayId, vpcId, vswitchId: id, cidr: undefined })),
    defaultRoutes: { [routeTableId]: { type: "NatGateway", id: natGatewayId } },
    otherRoutes: [{ destination: "10.16.0.0/16", nextHop: { type: "local", id: "" } }],
    images: [
      createImage("ubuntu_24_04_x64_20G_alibase_20260115.vhd"),
      createImage(imageId),
      createImage("ubuntu_24_04_arm64_20G_alibase_20260810.vhd", { architecture: "arm64" }),
      createImage("debian_12_11_x64_20G_alibase_20260901.vhd", { supportsMetadataTokens: false }),
    ],
    instanceTypes,
    stock: Object.fromEntries(zones.map((zone) => [zone, createStock()])),
    hourlyPricePerGiB: 0.0002,
    instances: [],
    disks: [],
    securityGroups: [{ id: nodeSecurityGroupId, vpcId, allowsMembers: true, ingressRules: [createPodRule(podCidr)] }],
    keyPairs: ["operators"],
    ramRoles: [],
    ramPolicies: {},
    oss: { buckets: { "other-team": region }, foreignBuckets: [], errors: {} },
    sessionManagerEnabled: true,
    clusters: [createCluster(region, vswitches)],
    denied: [],
    throttled: {},
    errors: {},
    maxPageSize: Infinity,
  };
}

export const secondCluster = {
  id: "c2b8d4f6a0c1e3a5b7d9f1e3c5a7b9d02",
  name: "platform-b",
  vswitchId: "vsw-bp1s3c5o7n9d2v4s6w8ia",
  nodeCidr: "10.16.8.0/24",
  podCidr: "172.22.0.0/16",
  securityGroupId: "sg-bp1s2e4c6o8n1d3s5g7b",
} as const;

/** Adds an ACK cluster to the VPC, with a vSwitch in the first zone and a security group of its own. */
export function addSecondCluster(account: Account): FakeCluster {
  const { id, name, vswitchId, nodeCidr, podCidr, securityGroupId } = secondCluster;
  const [first] = account.vswitches;
  if (first === undefined) throw new Error("the account has no vSwitch");

  const vswitch = { ...first, id: vswitchId, name, cidr: nodeCidr };
  account.vswitches.push(vswitch);
  account.snatEntries.push(...account.snatEntries.slice(0, 1).map((entry) => ({ ...entry, vswitchId })));
  account.securityGroups.push({
    id: securityGroupId,
    vpcId,
    allowsMembers: true,
    ingressRules: [createPodRule(podCidr)],
  });

  const template = createCluster(account.region, [vswitch]);
  const nodePools = template.nodePools.map((pool) => ({ ...pool, securityGroupIds: [securityGroupId] }));
  const cluster = { ...template, id, name, podCidr, securityGroupId, nodePools };
  account.clusters.push(cluster);
  return cluster;
}

/** The rule that ACK documents for the security group of a cluster with Flannel. */
export function createPodRule(sourceCidr: string): IngressRule {
  return { policy: "Accept", priority: 1, protocol: "ALL", portRange: "-1/-1", sourceCidr };
}

/** A public image, created on the date in its ID. */
export function createImage(id: string, overrides: Partial<Image> = {}): Mutable<Image> {
  const [, year = "2026", month = "01", day = "01"] = /(\d{4})(\d\d)(\d\d)\.vhd$/.exec(id) ?? [];
  return {
    id,
    status: "Available",
    architecture: "x86_64",
    osType: "linux",
    sizeGiB: 20,
    createdAt: `${year}-${month}-${day}T08:00:00Z`,
    supportsCloudInit: true,
    supportsMetadataTokens: true,
    ...overrides,
  };
}

function createCluster(region: string, vswitches: readonly VSwitch[]): FakeCluster {
  const vswitchIds = vswitches.map(({ id }) => id);
  return {
    id: ackClusterId,
    name: "platform",
    region,
    state: "running",
    profile: "Default",
    version: "1.34.1-aliyun.1",
    vpcId,
    vswitchIds,
    securityGroupId: nodeSecurityGroupId,
    podCidr,
    serviceCidr: "172.21.0.0/20",
    publicEndpoint: "https://203.0.113.10:6443",
    privateEndpoint: "https://10.16.0.10:6443",
    podVswitchIds: [],
    rrsaEnabled: false,
    addons: [
      { name: "coredns", version: "v1.11.3.5-5321daf49-aliyun" },
      { name: "kube-flannel-ds", version: "v0.15.1.23-33d25c1-aliyun" },
    ],
    nodePools: [
      { name: "default", vswitchIds: [...vswitchIds], securityGroupIds: [nodeSecurityGroupId], hasAutoScaling: false },
    ],
    // Names no server, so a test that forgets to set it connects to nothing.
    kubeconfig: "apiVersion: v1\nkind: Config\nclusters: []\ncontexts: []\nusers: []\n",
  };
}
