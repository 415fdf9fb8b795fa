// Maintenance mode hides a node or an instance from discovery until someone ends it.

import { ConsulClient, getAll } from "../../../lib/consul/api/client";
import { shellQuote } from "../../../lib/util/escape";
import { formatCommand } from "../../../lib/util/hints";
import { formatStackOptions } from "../../deployment/hints";
import type { Stack } from "../../deployment/stack";

// `status --json` prints the interface below, so its field names are part of the public API.

export interface MaintenanceEntry {
  readonly node: string;
  /** Undefined if the whole node is in maintenance mode. */
  readonly instance?: { readonly service: string; readonly id: string };
  readonly reason: string;
}

export type MaintenanceMode = readonly MaintenanceEntry[] | { readonly problem: string };

interface Check {
  readonly Node: string;
  readonly ServiceID: string;
  readonly ServiceName: string;
  readonly Notes: string;
}

const filter = 'CheckID matches "^_(node_maintenance$|service_maintenance:)"';

/** `status --json` has them all. */
const maxListed = 25;

/** Never rejects. */
export async function queryMaintenanceMode(consul: ConsulClient): Promise<MaintenanceMode> {
  try {
    const path = `health/state/critical?filter=${encodeURIComponent(filter)}`;
    const [checks = []] = await getAll<Check[]>(consul.send, [path]);

    return checks.map(({ Node, ServiceID, ServiceName, Notes }) => ({
      node: Node,
      ...(ServiceID !== "" && { instance: { service: ServiceName, id: ServiceID } }),
      reason: Notes,
    }));
  } catch (error) {
    return { problem: (error as Error).message };
  }
}

/** @param servers their names */
export function listMaintenanceToDos(entries: MaintenanceMode, servers: readonly string[], stack: Stack): string[] {
  if ("problem" in entries) return [`cannot list what is in maintenance mode: ${entries.problem}`];

  const listed = entries.slice(0, maxListed).map((entry) => describeEntry(entry, servers.includes(entry.node), stack));
  const omitted = entries.length - listed.length;
  return omitted > 0 ? [...listed, `${omitted} more are in maintenance mode: --json lists them`] : listed;
}

function describeEntry({ node, instance, reason }: MaintenanceEntry, isServer: boolean, stack: Stack): string {
  const host = `${isServer ? "server" : "node"} ${node}`;
  const subject = instance ? `instance ${instance.id} of ${instance.service}, on ${host},` : host;

  const disable = ["consul", "maint", "-disable", ...(instance ? [`-service=${instance.id}`] : [])];
  const words = [
    ...[isServer ? "--server" : "--node", node],
    ...(instance && !isServer ? ["--as-service", instance.service] : []),
    ...["--", ...disable],
  ];
  const command = formatCommand("exec", `${formatStackOptions(stack)} ${words.map(quoteIfNeeded).join(" ")}`);
  const toDo = `${subject} is in maintenance mode (${JSON.stringify(reason)}). To end that, run \`${command}\``;

  // `exec --node` does not reach a VM, and the check does not say where its agent runs.
  return isServer
    ? toDo
    : `${toDo}. If the node is a VM, run \`${disable.map(quoteIfNeeded).join(" ")}\` there instead`;
}

/** Whoever registers a service chooses its name and ID. */
function quoteIfNeeded(word: string): string {
  return /^[\w.:=-]+$/.test(word) ? word : shellQuote(word);
}
