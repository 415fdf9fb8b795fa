import * as pulumi from "@pulumi/pulumi";
import { setTimeout as sleep } from "timers/promises";
import {
  Blocker,
  checkQuorum,
  formatBlocker,
  getSamples,
  QuorumPassed,
  QuorumQuery,
  Server,
} from "../../lib/consul/quorum";
import { supportsLeadershipTransfer } from "../../lib/consul/releases";
import { validateVersionChange } from "../../lib/consul/upgrade";
import { Host, NonRetryableError, probeServers, runOnAnyHost } from "../../lib/transport/transport";
import { logProgress } from "../progress";
import { RolloutArgs } from "./args";
import { CertificateRenewal } from "./certificate-renewal";
import { RotationStep } from "./rotation";

interface CheckResult {
  /** Why the rollout cannot continue. Empty if it can. A plain string applies to the whole cluster. */
  readonly reasons: readonly (Blocker | string)[];
  /** True if waiting cannot resolve the problem. */
  readonly final?: boolean;
  /** True if the check should be repeated without the usual delay. */
  readonly retryImmediately?: boolean;
}

/** How long the gate waits before it shows hints. A server that is merely starting is healthy by then. */
const hintDelayMs = 60_000;

const raftIdPattern = /^[\w-]{1,64}$/;

/** Blocks a rollout until the cluster can keep quorum without the server to stop. `checkQuorum` has the rules. */
export class QuorumGate {
  constructor(
    private readonly args: RolloutArgs,
    private readonly renewal: CertificateRenewal,
  ) {}

  /**
   * Waits until a server is safe to stop. If the server is the leader, transfers leadership first.
   * @param change what is being changed, for the error message
   * @param rotationStep runs once the cluster is healthy, and can block the stop
   * @throws RunError with the cause and the fix. The server has not been stopped or reconfigured at that point.
   */
  async waitUntilSafeToStop(server: string, change: string, rotationStep?: RotationStep): Promise<void> {
    const errorTitle = `cannot update ${server} (${change})`;

    if (this.isSkipped(server)) {
      await this.waitUntilUnblocked(errorTitle, server, () => this.checkSkippedServer(server));
      await pulumi.log.warn(`${server} is listed in consul:gate.skip: updating it without the usual health checks`);
      return;
    }

    await this.waitUntilHealthy(errorTitle, server, async (cluster, hosts) => {
      const versions = [...cluster.versions.values()];
      for (const version of new Set(versions)) {
        const error = validateVersionChange(version, this.args.settings.version);
        if (error !== undefined) return { reasons: [error], final: true };
      }

      const peers = this.filterActiveHosts(hosts, server);
      const reasons = (await rotationStep?.(peers)) ?? [];
      if (reasons.length > 0) return { reasons };

      // If this Consul version cannot transfer leadership, the peers elect a new leader after the server stops.
      const shouldTransferLeadership = cluster.leader === server && versions.every(supportsLeadershipTransfer);
      if (!shouldTransferLeadership) return { reasons: [] };

      const successor = await this.transferLeadership(server, peers, cluster.raftIds);
      return { reasons: [`transferring leadership to ${successor}`], retryImmediately: true };
    });
  }

  /**
   * Waits until every server is a healthy voter and `whenHealthy` reports no blockers.
   * @param candidate the server to stop, if any
   * @throws RunError after gate.waitMinutes, or immediately if waiting cannot help
   */
  waitUntilHealthy(
    errorTitle: string,
    candidate: string | undefined,
    whenHealthy: (cluster: QuorumPassed, hosts: readonly Host[]) => Promise<CheckResult>,
    options: Pick<QuorumQuery, "beforeRestart"> = {},
  ): Promise<void> {
    const transport = this.args.transport;
    const { gate, migration } = this.args.settings;
    const query: QuorumQuery = {
      candidate,
      // A candidate that is listed in gate.skip is being repaired, so it does not count as lost.
      lost: gate.skip.filter((name) => name !== candidate),
      legacyServers: migration?.servers ?? [],
      migrating: migration !== undefined,
      beforeRestart: options.beforeRestart,
    };

    return this.waitUntilUnblocked(errorTitle, candidate, async () => {
      const hosts = await transport.list();
      const servers = await probeServers(transport, hosts, query);
      const result = checkQuorum(servers, query);
      if (result.ok) return whenHealthy(result, hosts);

      await this.args.repair?.(servers.filter(({ name }) => result.reasons.some(({ server }) => server === name)));

      // A new host receives its certificate before its clock can be checked. If that clock is far behind, the
      // certificate is not valid there yet, and waiting does not help.
      const { error } = await this.renewal.checkClockSkew();
      return error === undefined ? result : { reasons: [error], final: true };
    });
  }

  /**
   * Polls `check` until it reports no blockers, and shows the current ones as progress.
   * @param errorTitle the first line of the error message
   * @throws RunError after gate.waitMinutes, or immediately if waiting cannot help
   */
  async waitUntilUnblocked(
    errorTitle: string,
    candidate: string | undefined,
    check: () => Promise<CheckResult>,
  ): Promise<void> {
    const { waitMinutes, skip } = this.args.settings.gate;
    const startedAt = Date.now();

    for (;;) {
      const { reasons, final = false, retryImmediately = false } = await check().catch(toFailedCheck);
      if (reasons.length === 0) return;

      const blockers = reasons.map(toBlocker);
      const elapsedMs = Date.now() - startedAt;
      if (final || elapsedMs >= waitMinutes * 60_000) {
        const lines = [
          final ? `${errorTitle}:` : `${errorTitle}, timed out after ${waitMinutes} minutes:`,
          ...blockers.map((blocker) => `  ${formatWithHint(blocker)}`),
          "Fix this and run `pulumi up` again to resume.",
        ];
        const skipHint = suggestGateSkip(candidate, skip, blockers, final);
        if (skipHint !== undefined) lines.push(skipHint);
        throw new pulumi.RunError(lines.join("\n"));
      }

      const format = elapsedMs >= hintDelayMs ? formatWithHint : formatBlocker;
      logProgress(`${candidate ?? "servers"}: waiting: ${blockers.map(format).join("; ")}`);
      if (!retryImmediately) await sleep(this.args.pollIntervalMs);
    }
  }

  /** Returns the hosts that are running and not listed in gate.skip, excluding the candidate. */
  filterActiveHosts(hosts: readonly Host[], candidate?: string): Host[] {
    return hosts.filter(({ name, status }) => status === "Running" && !this.isSkipped(name) && name !== candidate);
  }

  /** Whether gate.skip lists the server as lost. Such a server is not required to be healthy. */
  isSkipped(server: string): boolean {
    return this.args.settings.gate.skip.includes(server);
  }

  /**
   * Guards against a wrong entry in gate.skip: blocks if quorum depends on the listed server. Waiting can help only if
   * all hosts are running, because the unhealthy server may then still recover.
   */
  private async checkSkippedServer(server: string): Promise<CheckResult> {
    const transport = this.args.transport;
    const hosts = await transport.list();
    const down = hosts.filter(({ status }) => status !== "Running").map(({ name }) => name);
    if (down.includes(server)) return { reasons: [] };

    const servers = await probeServers(transport, hosts, { lost: down });
    return { reasons: checkNeededForQuorum(server, servers), final: down.length > 0 };
  }

  /**
   * Transfers leadership to the most recently updated peer, so that it moves as rarely as possible during a rollout.
   * The first server in the rollout order transfers it to the last.
   * @returns the name of the new leader
   */
  private async transferLeadership(
    server: string,
    peers: readonly Host[],
    raftIds: ReadonlyMap<string, string>,
  ): Promise<string> {
    const transport = this.args.transport;
    const position = transport.names.indexOf(server);
    const updatedPeers = peers.filter(({ name }) => transport.names.indexOf(name) < position);
    const successor = (updatedPeers.at(-1) ?? peers.at(-1))?.name ?? "";

    // The Raft ID is untrusted input: one host reports it, and it ends up in a root command on another host.
    const raftId = raftIds.get(successor) ?? "";
    if (!raftIdPattern.test(raftId)) {
      throw new NonRetryableError(`${successor} has an invalid Raft ID: ${JSON.stringify(raftId)}`);
    }

    await runOnAnyHost(transport, peers, [{ script: "instance/transfer-leadership.sh", args: [raftId] }]);
    return successor;
  }
}

function toFailedCheck(error: Error): CheckResult {
  return { reasons: [error.message], final: error instanceof NonRetryableError };
}

function toBlocker(reason: Blocker | string): Blocker {
  return typeof reason === "string" ? { server: "", message: reason } : reason;
}

function formatWithHint(blocker: Blocker): string {
  const message = formatBlocker(blocker);
  return blocker.hint === undefined ? message : `${message}: ${blocker.hint}`;
}

/** Returns a blocker if any report shows that the server is a healthy voter and the others are not a majority. */
function checkNeededForQuorum(server: string, servers: readonly Server[]): Blocker[] {
  for (const { view } of servers) {
    const sample = getSamples(view).findLast(({ leader }) => leader);
    const healthyVoters = sample?.health?.Servers.filter(({ Healthy, Voter }) => Healthy && Voter) ?? [];
    if (!healthyVoters.some(({ Name }) => Name === server)) continue;

    const voterCount = sample?.raft?.Servers.filter(({ Voter }) => Voter).length ?? 0;
    const remaining = healthyVoters.length - 1;
    if (remaining * 2 > voterCount) continue;

    return [
      {
        server,
        message: `is healthy and needed for quorum: only ${remaining} of ${voterCount} servers would remain`,
        hint: `remove ${server} from consul:gate.skip`,
      },
    ];
  }
  return [];
}

/** The last line of the gate's error message: how gate.skip applies to this failure, if at all. */
function suggestGateSkip(
  candidate: string | undefined,
  skip: readonly string[],
  blockers: readonly Blocker[],
  final: boolean,
): string | undefined {
  if (candidate !== undefined && skip.includes(candidate)) return undefined;
  if (skip.length > 0) return `Once ${skip.join(", ")} has recovered, remove it from consul:gate.skip.`;

  const blockedOnlyByPeers = final && blockers.every(({ server }) => server !== "" && server !== candidate);
  if (candidate !== undefined && !blockedOnlyByPeers) {
    return `If this update is meant to repair ${candidate}, add it to consul:gate.skip to bypass the health checks.`;
  }
  return "If a server will be down for a long time, add it to consul:gate.skip to continue without it.";
}
