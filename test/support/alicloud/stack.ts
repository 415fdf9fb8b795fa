import { recommendedVersion } from "../../../lib/consul/versions/releases";
import { ackClusterId, Account, createAccount, imageId, nodeSecurityGroupId, vpcId } from "./account";

type Block = Record<string, unknown>;

/** The settings of a stack, without the `consul:` prefix. Tests change them freely. */
export interface StackSettings extends Block {
  servers: Block & { nodes: [Block, Block, Block] };
}

/** An account whose three zones can all encrypt a system disk. */
export function createHealthyAccount(): Account {
  return createAccount("eu-central-1");
}

/** A stack that fits the account: a server in each vSwitch, and agents in the ACK cluster. */
export function createStackSettings({ vswitches }: Account): StackSettings {
  const nodes = vswitches.map(({ id, zone, cidr }, i): Block => {
    return { name: `consul-${i + 1}`, zone, vswitchId: id, vswitchCidr: cidr, address: `10.16.${i}.200` };
  });

  return {
    environment: "staging",
    version: recommendedVersion,
    datacenter: "trial",
    cluster: { ackClusterId },
    servers: {
      platform: "ecs",
      vpcId,
      imageId,
      nodes: nodes as [Block, Block, Block],
      allowedCidrs: { nodes: ["10.16.0.0/16"] },
      nodeSecurityGroupId,
      keyName: "operators",
    },
    agents: { cache: { enabled: false } },
  };
}

/** Adds the instances that `pulumi up` would create. */
export function deployServers(account: Account, { servers, datacenter }: StackSettings): void {
  for (const { name, address } of servers.nodes) {
    account.instances.push({
      id: `i-${String(name)}`,
      name: String(name),
      vpcId,
      addresses: [String(address)],
      instanceType: "ecs.g7.large",
      imageId: String(servers.imageId),
      vcpus: 2,
      tags: { "consul-datacenter": String(datacenter) },
    });
  }
}

/** The text of a stack file. JSON is valid YAML. */
export function renderStackFile(region: string, settings: Block): string {
  const entries = Object.entries(settings).map(([key, value]) => [`consul:${key}`, value] as const);
  return JSON.stringify({ config: { "alicloud:region": region, ...Object.fromEntries(entries) } });
}
