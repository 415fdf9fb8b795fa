import { execute } from "../components/kubernetes/execute";
import { runEach } from "../components/kubernetes/pod-way";
import type { Way } from "../components/servers/way";
import { ports } from "../consul/config";
import { plainCommandText } from "../consul/machine/commands";

/**
 * Creates the `run` function of a transport for local servers. It uses a local shell in place of Cloud Assistant (ECS)
 * or `kubectl exec` (pods).
 */
export function createLocalRunner(
  servers: readonly { readonly name: string; readonly address: string }[],
  tokenFile: string,
): Way["run"] {
  return (hosts, command, seconds = 60) =>
    runEach(hosts, ({ name }) => {
      const address = servers.find((server) => server.name === name)?.address ?? "";
      const env = {
        PATH: process.env.PATH,
        CONSUL_HTTP_ADDR: `http://${address}:${ports.http}`,
        CONSUL_HTTP_TOKEN_FILE: tokenFile,
      };
      return execute("sh", [], { input: plainCommandText(command), seconds, env });
    });
}

export { createLocalRunner as runAt }; // ALIAS
