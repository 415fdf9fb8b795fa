import { inServerShell } from "../../../lib/consul/hints";
import { parseLabeledLines } from "../../../lib/consul/acl/without-token";
import { shellQuote } from "../../../lib/util/escape";

/** Input for `curl -K -`. printf is a shell builtin, so the token appears in no argument list. */
const printTokenHeader = `printf 'header = "X-Consul-Token: %s"' "$(cat "$CONSUL_HTTP_TOKEN_FILE")"`;

/** The variable is set in pods, but not on ECS instances. */
const apiAddress = "${CONSUL_HTTP_ADDR:-http://127.0.0.1:8500}";

/** A service instance whose token has been deleted, and whose service no other token may write. */
export interface OrphanedInstance {
  readonly node: string;
  /** The service ID on its agent. */
  readonly id: string;
}

/** Parses the instances listed by without-token.sh. */
export function parseOrphanedInstances(output: string): OrphanedInstance[] {
  return parseLabeledLines("abandoned", output).map((line) => {
    const [node = "", ...idWords] = line.split(" ");
    return { node, id: idWords.join(" ") };
  });
}

/**
 * Formats cleanup instructions. Orphaned instances do not make a deployment unhealthy: an operator may have registered
 * them with the management token, and discovery is correct for as long as they are running.
 */
export function formatOrphanedInstances(instances: readonly OrphanedInstance[]): string[] {
  if (instances.length === 0) return [];

  return [
    `After one of these instances has stopped, deregister it ${inServerShell}:`,
    ...instances.map((instance) => `- ${instance.id} on ${instance.node}: ${buildDeregisterCommand(instance)}`),
  ];
}

function buildDeregisterCommand({ node, id }: OrphanedInstance): string {
  const body = shellQuote(JSON.stringify({ Node: node, ServiceID: id }));
  return formatApiCommand(`-X PUT -d ${body}`, "catalog/deregister");
}

/** A request with the management token, for a server's shell. @param options of curl */
export function formatApiCommand(options: string, path: string): string {
  return `${printTokenHeader} | curl -K - ${options} "${apiAddress}/v1/${path}"`;
}
