import * as alicloud from "@pulumi/alicloud";
import { ConsulCluster } from "consul-alicloud";

const zones = ["eu-central-1a", "eu-central-1b", "eu-central-1c"];
const cidrBlock = "10.16.0.0/16";

const vpc = new alicloud.vpc.Network("vpc", { cidrBlock });
const nodes = zones.map((zone, i) => {
  const name = `consul-${i + 1}`;
  const vswitch = new alicloud.vpc.Switch(name, { vpcId: vpc.id, zoneId: zone, cidrBlock: `10.16.${i}.0/24` });
  return { name, zone, vswitchId: vswitch.id, address: `10.16.${i}.10` };
});

// The servers have no public address, so they download Consul through a NAT gateway.
// In mainland China, set downloadMirror and downloadSha256 instead: npx consul-alicloud mirror --help
const gateway = new alicloud.vpc.NatGateway("nat", {
  vpcId: vpc.id,
  vswitchId: nodes[0]?.vswitchId,
  natType: "Enhanced",
  paymentType: "PayAsYouGo",
  internetChargeType: "PayByLcu",
});
const eip = new alicloud.ecs.EipAddress("nat", { internetChargeType: "PayByTraffic", bandwidth: "100" });
const association = new alicloud.ecs.EipAssociation("nat", {
  allocationId: eip.id,
  instanceId: gateway.id,
  instanceType: "Nat",
});
const snat = new alicloud.vpc.SnatEntry(
  "nat",
  { snatTableId: gateway.snatTableIds, snatIp: eip.ipAddress, sourceCidr: cidrBlock },
  { dependsOn: [association] },
);

const consul = new ConsulCluster(
  "consul",
  {
    // Use "prod" to protect the instances, the disks and the CA key from `pulumi destroy`.
    environment: "dev",
    version: "2.1.1",
    servers: {
      platform: "ecs",
      vpcId: vpc.id,
      nodes,
      imageId: "ubuntu_24_04_x64_20G_alibase_20260615.vhd",
      allowedCidrs: { nodes: [cidrBlock] },
    },
  },
  { dependsOn: [snat] },
);
export const retryJoin = consul.retryJoin;
