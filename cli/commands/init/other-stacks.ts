import { listStackNames, parseConfigValue, readStackFile, StackFile } from "../../project/stack-file";

/** The ECS servers of another stack file. They may not exist yet, so the cloud cannot report their addresses. */
export interface DeclaredServers {
  readonly stack: string;
  readonly datacenter: string;
  readonly addresses: readonly unknown[];
  /** The two lists of `allowedCidrs`. */
  readonly allowLists: readonly (readonly string[])[];
}

/** The agents of another stack file. */
export interface DeclaredAgents {
  readonly stack: string;
  readonly ackClusterId: unknown;
  /** Set only for an agent stack. */
  readonly nodeSecurityGroupId: unknown;
}

interface ServersBlock {
  readonly vpcId?: unknown;
  readonly nodes?: readonly { readonly address?: unknown }[];
  readonly allowedCidrs?: { readonly nodes?: readonly unknown[]; readonly api?: readonly unknown[] };
}

/** Lists the stacks of this project that have servers in a VPC. */
export function findServersInVpc(vpcId: string): DeclaredServers[] {
  return readEachStack((stack, config) => {
    const servers = parseConfigValue(config, "consul:servers") as ServersBlock | undefined;
    if (servers?.vpcId !== vpcId) return [];

    const addresses = servers.nodes?.map(({ address }) => address) ?? [];
    const { nodes = [], api = [] } = servers.allowedCidrs ?? {};
    const allowLists = [nodes.map(String), api.map(String)];
    return [{ stack, datacenter: config["consul:datacenter"] ?? "dc1", addresses, allowLists }];
  });
}

export function listDeclaredAgents(): DeclaredAgents[] {
  return readEachStack((stack, config) => {
    const readBlock = (key: string) => parseConfigValue(config, key) as Record<string, unknown> | undefined;
    const agents = readBlock("consul:agents");
    if (agents === undefined) return [];

    const nodeSecurityGroupId = "consul:serversStack" in config ? agents.nodeSecurityGroupId : undefined;
    return [{ stack, ackClusterId: readBlock("consul:cluster")?.ackClusterId, nodeSecurityGroupId }];
  });
}

function readEachStack<T>(read: (stack: string, config: StackFile["config"]) => T[]): T[] {
  return listStackNames().flatMap((stack) => {
    try {
      return read(stack, readStackFile(stack).config);
    } catch {
      // An invalid stack file cannot be deployed, and must not block a new one.
      return [];
    }
  });
}
