import { inServerShell } from "../consul/hints";
import { printed } from "../consul/without-token";

/** Input for `curl -K -`. printf is a shell builtin, so the token appears in no argument list. */
const printTokenHeader = `printf 'header = "X-Consul-Token: %s"' "$(cat "$CONSUL_HTTP_TOKEN_FILE")"`;

/** The variable is set in pods, but not on ECS instances. */
const apiAddress = "${CONSUL_HTTP_ADDR:-http://127.0.0.1:8500}";

/** An instance that was registered with a token which is gone, where no other token may write its service. */
export interface Abandoned {
  readonly node: string;
  /** Id of the instance at its agent. */
  readonly id: string;
}

/** What without-token.sh printed of instances: node and id. */
export function readAbandoned(output: string): Abandoned[] {
  return printed("abandoned", output).map((text) => {
    const [node = "", ...id] = text.split(" ");
    return { node, id: id.join(" ") };
  });
}

/**
 * What people are told of them. This is no fault of the deployment: an operator may have registered them with the management
 * token, and an instance that lives is found as it should be.
 */
export function abandonedText(instances: readonly Abandoned[]): string[] {
  const command = ({ node, id }: Abandoned) => {
    const body = JSON.stringify({ Node: node, ServiceID: id }).replaceAll("'", "'\\''");
    return `${printTokenHeader} | curl -K - -X PUT -d '${body}' "${apiAddress}/v1/catalog/deregister"`;
  };
  if (instances.length === 0) return [];
  return [
    `Once such an instance has ended, deregister it ${inServerShell}:`,
    ...instances.map((instance) => `- ${instance.id} on ${instance.node}: ${command(instance)}`),
  ];
}
