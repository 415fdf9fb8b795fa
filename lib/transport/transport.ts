import { Command, parseView, probeQuorum } from "../consul/commands";
import { HostState, QuorumQuery, requiredSamples, Server } from "../consul/quorum";
import { failOver, selectLastError } from "../util/failover";

/** An instance, pod or process that runs a Consul server. */
export interface Host extends HostState {
  /** Name of the Consul server on this host. */
  readonly name: string;
  /** Set for an ECS instance that is paid in advance. */
  readonly isSubscription?: boolean;
  /** The private IP address of an ECS instance. */
  readonly address?: string;
  /** The tags of an ECS instance. */
  readonly tags?: Readonly<Record<string, string>>;
}

/**
 * The result of a command on one host. On failure, `ran` is true if the command itself failed. Otherwise it could not
 * be delivered, or its result is unknown.
 */
export type CommandResult = { readonly output: string } | { readonly problem: string; readonly ran?: boolean };

/** An error that retrying cannot fix, such as missing permissions or invalid credentials. */
export class NonRetryableError extends Error {}

/** Lists the hosts of a stack's servers and runs commands on them, on any platform. */
export interface Transport {
  /** Names of all servers, in rollout order. */
  readonly names: readonly string[];
  list(): Promise<Host[]>;
  /**
   * Runs a command on each host, as a user that can read all of Consul's files.
   * @returns the results by host ID, including failures
   */
  run(hosts: readonly Host[], command: Command, timeoutSeconds?: number): Promise<ReadonlyMap<string, CommandResult>>;
}

/** @throws if the server has no host */
export async function findHost(transport: Transport, server: string): Promise<Host> {
  const hosts = await transport.list();
  const host = hosts.find(({ name }) => name === server);
  if (!host || host.status === "missing") throw new Error(`${server} has no host: ${host?.missingReason ?? ""}`);
  return host;
}

/** Runs a command on one host. A failure is returned, not thrown. */
export async function runOnHost(
  transport: Pick<Transport, "run">,
  host: Host,
  command: Command,
  timeoutSeconds?: number,
): Promise<CommandResult> {
  const results = await transport.run([host], command, timeoutSeconds);
  return results.get(host.id) ?? { problem: "no response" };
}

/**
 * Tries a command on each host in turn until it succeeds.
 * @returns the output of the successful run
 * @throws the last failure, if the command fails on every host
 */
export function runOnAnyHost(
  transport: Pick<Transport, "run">,
  hosts: readonly Host[],
  command: Command,
  timeoutSeconds?: number,
): Promise<string> {
  const attempt = async (host: Host): Promise<string | Error> => {
    const result = await runOnHost(transport, host, command, timeoutSeconds);
    return "output" in result ? result.output : new Error(`${host.name}: ${result.problem}`);
  };
  return failOver(hosts, attempt, selectLastError("no server is available to run the command"));
}

/** Collects each server's view of the cluster. The candidate for stopping and lost servers are not probed. */
export async function probeServers(
  transport: Transport,
  hosts: readonly Host[],
  query: QuorumQuery,
): Promise<Server[]> {
  const { candidate, lost = [] } = query;
  const expected = hosts.filter(({ name }) => !lost.includes(name));
  const targets = expected.filter(({ name, status }) => name !== candidate && status === "Running");

  // A host that exists but is not running already blocks the change, so probing is pointless. A missing host is
  // different: only the other servers know whether it was lost or has not been created yet.
  const shouldProbe = expected.every(({ status }) => status === "Running" || status === "missing");
  const results = shouldProbe ? await transport.run(targets, probeQuorum(requiredSamples(query))) : undefined;

  return hosts.map((host): Server => {
    const result = results?.get(host.id);
    const view = result && "output" in result ? parseView(result.output) : result;
    return { name: host.name, host, view };
  });
}

/** Lists the client agents whose trust fingerprint (the node metadata key "trust") does not match the pattern. */
export async function findOutdatedAgents(
  transport: Transport,
  hosts: readonly Host[],
  pattern: string,
): Promise<string[]> {
  const output = await runOnAnyHost(transport, hosts, [{ script: "remote/consul/outdated-nodes.sh", args: [pattern] }]);
  return output.split("\n").filter((name) => name !== "" && !transport.names.includes(name));
}
