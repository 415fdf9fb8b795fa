// Things that can be wrong with a healthy account or its stack, and what `doctor` must say about each.

import { ok } from "assert/strict";
import { IngressRule } from "../../../lib/alicloud/ecs-queries";
import { Account, imageId, vpcId } from "./account";
import { StackSettings } from "./stack";

export interface Defect {
  readonly apply: (account: Account, settings: StackSettings) => unknown;
  /** Matches one result, formatted as `<status> <check>: <message>`. */
  readonly expected: RegExp;
}

function at<Item>(items: readonly Item[], index = 0): Item {
  const item = items[index];
  ok(item);
  return item;
}

const cluster = (account: Account) => at(account.clusters);
const nodeGroup = (account: Account) => at(account.securityGroups);
const image = (account: Account) => at(account.images.filter(({ id }) => id === imageId));
const stock = (account: Account, zone: number) => at(Object.values(account.stock), zone);

export function createRule(overrides: Partial<IngressRule> = {}): IngressRule {
  return {
    policy: "Accept",
    priority: 1,
    protocol: "ALL",
    portRange: "-1/-1",
    sourceCidr: "10.16.0.0/16",
    ...overrides,
  };
}

const defect = (expected: RegExp, apply: Defect["apply"]): Defect => ({ expected, apply });

/** These do not hide each other, so one run must report all of them. */
export const independentDefects: Readonly<Record<string, Defect>> = {
  "an overdue account": defect(/^fail balance: .*overdue \(-1234\.50 USD\)/, (a) => (a.balance = "-1,234.50")),
  "too few vCPUs": defect(/^fail vcpu-quota: .*need 6 more vCPUs, and 5 of 17/, (a) => (a.maxVcpus = 17)),
  "an image without metadata tokens": defect(
    /^fail image: .* does not support metadata tokens/,
    (a) => (image(a).supportsMetadataTokens = false),
  ),
  "a type that cannot run the image": defect(/^fail instance-type: ecs\.g8i\.large cannot run/, (a, s) => {
    s.servers.nodes[2].instanceType = "ecs.g8i.large";
    at(a.instanceTypes, 2).architecture = "arm64";
  }),
  "a sold-out type": defect(/^fail stock: ecs\.g7\.large is not in stock in eu-central-1a/, (a) =>
    stock(a, 0).instanceTypes.shift(),
  ),
  "a sold-out data disk": defect(/^fail stock: no cloud_auto data disk is in stock in eu-central-1b/, (a, s) => {
    s.servers.dataDisk = { category: "cloud_auto" };
    stock(a, 1).diskCategories = ["cloud_essd"];
  }),
  "a vSwitch in another zone": defect(
    /^fail vswitch: consul-3: .* is in eu-central-1b, not in eu-central-1c/,
    (a) => (at(a.vswitches, 2).zone = "eu-central-1b"),
  ),
  "a wrong vSwitch CIDR block": defect(
    /^fail vswitch: consul-1: .* is 10\.16\.0\.0\/24, not 10\.16\.0\.128\/25/,
    (_, s) => (s.servers.nodes[0].vswitchCidr = "10.16.0.128/25"),
  ),
  "an address in use": defect(/^fail address: consul-2: 10\.16\.1\.200 is .* in use/, (a) =>
    a.usedAddresses.push("10.16.1.200"),
  ),
  "a vSwitch without SNAT": defect(/^fail download: consul-3 .* has no SNAT entry/, (a) => a.snatEntries.pop()),
  "a missing key pair": defect(/^fail key-pair: .*operators does not exist/, (a) => (a.keyPairs = ["operators-2"])),
  "Session Manager off": defect(/^warn session-manager:/, (a) => (a.sessionManagerEnabled = false)),
  "a missing node security group": defect(
    /^fail node-security-group: .*sg-bp1gone does not exist/,
    (_, s) => (s.servers.nodeSecurityGroupId = "sg-bp1gone"),
  ),
  "a cluster in another VPC": defect(
    /^fail cluster-vpc: .* no route/,
    (a) => (cluster(a).vpcId = nodeGroup(a).vpcId = "vpc-bp1other"),
  ),
  "nodes outside allowedCidrs": defect(
    /^fail allowed-cidrs: .*\(10\.16\.2\.0\/24\)/,
    (_, s) => (s.servers.allowedCidrs = { nodes: ["10.16.0.0/23"] }),
  ),
  "an old CoreDNS": defect(
    /^fail coredns: CoreDNS 1\.8\.4 /,
    (a) => (at(cluster(a).addons).version = "v1.8.4.5-2ce07fd2-aliyun"),
  ),
  "a misspelled setting": defect(/^fail settings: consul:logLevl/, (_, s) => (s.logLevl = "debug")),
  "an example bucket": defect(
    /^fail placeholders: consul:backups\.bucket/,
    (_, s) => (s.backups = { bucket: "example-consul-prod" }),
  ),
};

export const otherDefects: Readonly<Record<string, Defect>> = {
  "a low balance on aliyun.com": defect(/^warn balance: .*99\.00 CNY/, (a) =>
    Object.assign(a, { balance: "99.00", currency: "CNY" }),
  ),
  "no balance": defect(/^warn balance: .*0\.00 USD/, (a) => (a.balance = "0.00")),
  "a retired image": defect(/^fail image: .* does not exist in eu-central-1/, (a) => (a.images = [])),
  "a deprecated image": defect(/^fail image: .* status Deprecated/, (a) => (image(a).status = "Deprecated")),
  "an image without cloud-init": defect(/^fail image: .* cloud-init/, (a) => (image(a).supportsCloudInit = false)),
  "an image larger than the disk": defect(/^fail image: .* 60 GiB, not 40/, (a) => (image(a).sizeGiB = 60)),
  "an unknown type": defect(
    /^fail instance-type: ecs\.g99\.large is not/,
    (_, s) => (s.servers.instanceType = "ecs.g99.large"),
  ),
  "a sold-out system disk": defect(/^fail stock: no cloud_auto system disk .* eu-central-1c/, (a, s) => {
    s.servers.systemDisk = { category: "cloud_auto" };
    stock(a, 2).diskCategories = ["cloud_essd"];
  }),
  "a missing VPC": defect(/^fail vpc: .* does not exist/, (a) => (a.vpcs = [])),
  "a missing vSwitch": defect(/^fail vswitch: consul-3: .* does not exist/, (a) => a.vswitches.pop()),
  "a vSwitch of another VPC": defect(/^fail vswitch: consul-1: .* is in vpc-bp1other/, (a) => {
    at(a.vswitches).vpcId = at(a.snatEntries).vpcId = "vpc-bp1other";
  }),
  "an address outside the vSwitch": defect(/^fail address: consul-1: 10\.16\.9\.9 is outside/, (_, s) =>
    Object.assign(s.servers.nodes[0], { address: "10.16.9.9", vswitchCidr: undefined }),
  ),
  "a reserved address": defect(/^fail address: consul-1: 10\.16\.0\.254 is reserved/, (_, s) =>
    Object.assign(s.servers.nodes[0], { address: "10.16.0.254", vswitchCidr: undefined }),
  ),
  "another datacenter's server on the address": defect(/^fail address: consul-1:/, (a) => {
    const instance = { id: "i-1", name: "consul-1", vpcId, instanceType: "ecs.g7.large", imageId, vcpus: 2 };
    a.instances.push({ ...instance, addresses: ["10.16.0.200"], tags: { "consul-datacenter": "other" } });
  }),
  "no route to the NAT gateway": defect(
    /^fail download: consul-1 .* no default route/,
    (a) => (at(a.vswitches).routeTableId = "vtb-bp1isolated"),
  ),
  "a mirror in another region": defect(/^fail download: .* internal endpoint of cn-beijing/, (_, s) => {
    s.downloadMirror = "https://mirror.oss-cn-beijing-internal.aliyuncs.com/consul";
    s.downloadSha256 = "a".repeat(64);
  }),
  "a security group that no node uses": defect(/^fail node-security-group: no node pool .* sg-bp1idle/, (a, s) => {
    a.securityGroups.push({ ...nodeGroup(a), id: "sg-bp1idle" });
    s.servers.nodeSecurityGroupId = "sg-bp1idle";
  }),
  "a security group of another VPC": defect(
    /^fail node-security-group: .* is in vpc-bp1other/,
    (a) => (nodeGroup(a).vpcId = "vpc-bp1other"),
  ),
  "no rule for the servers' gossip": defect(
    /^fail node-security-group: .* blocks gossip .* from the servers/,
    (_, s) => delete s.servers.nodeSecurityGroupId,
  ),
  "a node pool with a closed group": defect(/^fail node-security-group: sg-bp1gpu blocks .* node pool gpu/, (a) => {
    const admit = (sourceGroupId: string) => createRule({ sourceCidr: "", sourceGroupId });
    a.securityGroups.push({ ...nodeGroup(a), id: "sg-bp1gpu", ingressRules: [admit(nodeGroup(a).id)] });
    nodeGroup(a).ingressRules.push(admit("sg-bp1gpu"));
    cluster(a).nodePools.push({ name: "gpu", vswitchIds: [], securityGroupIds: ["sg-bp1gpu"], hasAutoScaling: false });
  }),
  "a rule that drops UDP": defect(/^fail node-security-group: .* blocks gossip/, (a) =>
    nodeGroup(a).ingressRules.push(createRule({ policy: "Drop", protocol: "UDP", portRange: "1/65535" })),
  ),
  "nodes that cannot gossip with each other": defect(
    /^warn node-security-group: .* from all of the nodes/,
    (a) => (nodeGroup(a).allowsMembers = false),
  ),
  "a missing cluster": defect(/^fail cluster: .* does not exist/, (a) => (a.clusters = [])),
  "a cluster in another region": defect(/^fail cluster: .* is in us-east-1/, (a) => (cluster(a).region = "us-east-1")),
  "a failed cluster": defect(/^fail cluster: .* state failed/, (a) => (cluster(a).state = "failed")),
  "a serverless cluster": defect(/^fail cluster: .* serverless/, (a) => (cluster(a).profile = "Serverless")),
  "a private cluster": defect(/^warn cluster: .* no public endpoint/, (a) => (cluster(a).publicEndpoint = undefined)),
  "patching managed CoreDNS": defect(/^fail coredns: .* managed/, (a, s) => {
    cluster(a).addons.push({ name: "managed-coredns", version: "v1.11.3.2" });
    s.dns = { coredns: "patch" };
  }),
  "a DNS address outside the Service CIDR block": defect(
    /^fail coredns: consul:dns\.clusterIp/,
    (_, s) => (s.dns = { clusterIp: "172.22.0.53" }),
  ),
  "a missing RAM role": defect(/^fail dry-run: .*consul-\d: .*InvalidRamRole/, (_, s) => (s.servers.roleName = "gone")),
  "a vulnerable version": defect(/^warn settings: .*CVE/, (_, s) => (s.version = "1.21.5")),
  "a registry without a login": defect(
    /^warn settings: .* has no login, and allows no anonymous pulls/,
    (_, s) => (s.imageRegistry = "crpi-a1-vpc.eu-central-1.personal.cr.aliyuncs.com/team"),
  ),
  "a registry that relies on ACK's credential helper": defect(
    /^warn settings: .* has no login/,
    (_, s) => (s.imageRegistry = "acme-registry-vpc.eu-central-1.cr.aliyuncs.com/team"),
  ),
  "an invalid instance type": defect(
    /^fail settings: consul:servers\.instanceType/,
    (_, s) => (s.servers.instanceType = "ecs.t6-c1m2.large"),
  ),
  "an example VPC": defect(
    /^fail placeholders: consul:servers\.vpcId/,
    (_, s) => (s.servers.vpcId = "vpc-bp1example0000000000"),
  ),
};
