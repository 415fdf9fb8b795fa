import type { Command } from "../../../lib/consul/commands";
import { Host, runOnHost, Transport } from "../../../lib/transport/transport";
import { describeStoppedHost } from "../../deployment/servers/hosts";

const probe: Command = [{ script: "remote/diagnostics/leader.sh", args: [] }];
const probeTimeoutSeconds = 15;

/**
 * Returns the first server that sees a leader. Without one, prefers a server on which Consul responds, because stale
 * reads and `consul members` work there. The order is fixed, so that consecutive commands reach the same server.
 * @throws if no server accepts commands
 */
export async function selectServer(transport: Transport): Promise<Host> {
  const problems: string[] = [];
  let responding: Host | undefined;
  let reachable: Host | undefined;

  for (const host of await transport.list()) {
    if (host.status !== "Running") {
      problems.push(describeStoppedHost(host));
      continue;
    }

    const result = await runOnHost(transport, host, probe, probeTimeoutSeconds);
    if ("problem" in result) {
      problems.push(`${host.name}: ${result.problem}`);
      continue;
    }

    const state = result.output.trim();
    if (state === "leader") return host;
    if (state === "no-leader") responding ??= host;
    reachable ??= host;
  }

  const fallback = responding ?? reachable;
  if (!fallback) throw new Error(["no server accepts commands:", ...problems].join("\n- "));
  return fallback;
}
