import { formatNames } from "../../util/names";
import { Command } from "../commands";
import { isRunningStatus, memberStatus } from "../members";

export interface NodeAddress {
  readonly name: string;
  readonly address: string;
}

export interface Member extends NodeAddress {
  readonly isServer: boolean;
  readonly isAlive: boolean;
  /** True if another configuration than this stack's started it. */
  readonly isLegacy: boolean;
}

/** The nodes of a cluster that is being migrated, other than this stack's servers. */
export interface NodeInventory {
  /** The members that are running, or that have failed and may return. */
  readonly members: readonly Member[];
  /** Members that have left, but are still in the catalog. The leader removes them within a minute. */
  readonly leaving: readonly NodeAddress[];
  /** Catalog entries of agents that the gossip pool has forgotten. Consul never removes them, or marks them failed. */
  readonly orphans: readonly NodeAddress[];
  /** Script and Docker checks, as `NODE/CHECK_ID`. */
  readonly scriptChecks: readonly string[];
}

export const listNodes: Command = [{ script: "remote/consul/legacy-nodes.sh", args: [] }];

/** Parses the output of `listNodes`. */
export function parseNodeInventory(output: string, serverNames: readonly string[]): NodeInventory {
  const rows = output.split("\n").map((line) => line.split("\t"));
  const select = (label: string) => rows.filter(([first, name = ""]) => first === label && !serverNames.includes(name));

  const members: Member[] = [];
  const leaving: NodeAddress[] = [];
  for (const [, name = "", address = "", status, role, origin] of select("member")) {
    const isAlive = isRunningStatus(Number(status));
    // A member that is down and not in the catalog has left, or has returned under another name.
    if (!isAlive && origin === "none") continue;

    if (Number(status) === memberStatus.left) leaving.push({ name, address });
    else members.push({ name, address, isAlive, isServer: role === "consul", isLegacy: origin !== "stack" });
  }

  return {
    members,
    leaving,
    orphans: select("orphan").map(([, name = "", address = ""]) => ({ name, address })),
    scriptChecks: select("script").map(([, node = "", check = ""]) => `${node}/${check}`),
  };
}

export function formatNodes(nodes: readonly (NodeAddress & Partial<Member>)[]): string {
  const descriptions = nodes.map(
    ({ name, address, isAlive = true }) => `${name} (${address}${isAlive ? "" : ", failed"})`,
  );
  return formatNames(descriptions.sort());
}
