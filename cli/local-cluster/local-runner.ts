import { resolve } from "path";
import { renderPlainCommand } from "../../lib/consul/commands";
import { ports } from "../../lib/consul/config/node-config";
import { execute } from "../../lib/transport/execute";
import { runOnEachHost } from "../../lib/kubernetes/pod-transport";
import type { Transport } from "../../lib/transport/transport";

/**
 * Creates the `run` function of a transport for local servers. It uses a local shell in place of Cloud Assistant (ECS)
 * or `kubectl exec` (pods).
 */
export function createLocalRunner(
  servers: readonly { readonly name: string; readonly address: string }[],
  tokenFile: string,
): Transport["run"] {
  return (hosts, command, seconds = 60) =>
    runOnEachHost(hosts, ({ name }) => {
      const address = servers.find((server) => server.name === name)?.address ?? "";
      const env = buildLocalEnvironment(address, tokenFile);
      return execute("sh", [], { input: renderPlainCommand(command), seconds, env });
    });
}

/** The environment of a script that queries the local node at an address. */
export function buildLocalEnvironment(address: string, tokenFile: string): NodeJS.ProcessEnv {
  return {
    PATH: process.env.PATH,
    CONSUL_HTTP_ADDR: `http://${address}:${ports.http}`,
    CONSUL_HTTP_TOKEN_FILE: resolve(tokenFile),
  };
}
