import { listStackNames, parseConfigValue, readStackFile } from "../../project/stack-file";

/** The ECS servers of another stack file. They may not exist yet, so the cloud cannot report their addresses. */
export interface DeclaredServers {
  readonly stack: string;
  readonly datacenter: string;
  readonly addresses: readonly unknown[];
}

interface ServersBlock {
  readonly vpcId?: unknown;
  readonly nodes?: readonly { readonly address?: unknown }[];
}

/** Lists the stacks of this project that have servers in a VPC. */
export function findServersInVpc(vpcId: string): DeclaredServers[] {
  return listStackNames().flatMap((stack) => {
    try {
      const { config } = readStackFile(stack);
      const servers = parseConfigValue(config, "consul:servers") as ServersBlock | undefined;
      if (servers?.vpcId !== vpcId) return [];

      const addresses = servers.nodes?.map(({ address }) => address) ?? [];
      return { stack, datacenter: config["consul:datacenter"] ?? "dc1", addresses };
    } catch {
      // An invalid stack file cannot be deployed, and must not block a new one.
      return [];
    }
  });
}
