import type { HealthyCheck } from "../../transport/quorum-gate";
import { Host, runOnAnyHost } from "../../transport/transport";
import type { ServersUpdate } from "../update";

/**
 * Waits until a server is safe to stop, and transfers its leadership.
 * @param change what is being changed, for the error message
 * @throws an error with the cause and the fix. The server has not been stopped or reconfigured at that point.
 */
export async function prepareToStop(
  { gate, lock, log }: ServersUpdate,
  server: string,
  change: string,
  whenHealthy?: HealthyCheck,
): Promise<void> {
  await gate.waitUntilSafeToStop(`cannot update ${server} (${change})`, server, whenHealthy);
  await lock?.confirm();

  if (gate.isSkipped(server)) {
    log.warn(`${server} is listed in consul:gate.skip: updating it without the usual health checks`);
  }
}

/** Sets autopilot's min_quorum to the desired number of servers. */
export async function setMinQuorum({ transport, log }: ServersUpdate, hosts: readonly Host[]): Promise<void> {
  const count = transport.names.length;
  await runOnAnyHost(transport, hosts, [{ script: "remote/consul/autopilot.sh", args: [String(count)] }]);
  log.progress(`autopilot: min_quorum is now ${count}`);
}
