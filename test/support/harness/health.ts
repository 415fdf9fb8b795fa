import assert from "assert/strict";
import { Api, ApiError } from "../../../cli/local-cluster/api";
import type { Cluster } from "../../../cli/local-cluster/supervisor";
import {
  checkQuorum,
  formatBlocker,
  normalizeSample,
  QuorumResult,
  Sample,
  sampling,
} from "../../../lib/consul/quorum";
import { Pending, poll, retry } from "../../../lib/util/poll";
import { formatErrorWithCause } from "./load";
import { getPauseAfterQuickCheck, getPauseAfterSlowCheck } from "./pacing";

const healthTimeoutMs = 120_000;

/** The part of a cluster that health checks need. Benchmarks also run clusters that this program does not manage. */
export type ObservableCluster = Pick<Cluster, "api" | "waitForLeader" | "node" | "nodes">;

export function listNodeNames(cluster: Pick<Cluster, "nodes">, role: "server" | "agent"): string[] {
  return cluster.nodes.filter((node) => node.role === role).map(({ name }) => name);
}

/** Returns the element at `index`. @throws if there is none */
export function elementAt<T>(values: readonly T[], index = 0): T {
  const value = values[index];
  assert(value !== undefined, `no element at index ${index}: drills need three servers and three agents`);
  return value;
}

/**
 * Retries `attempt` until it succeeds. Unlike the cluster's own retry helper, it tolerates nodes that exit meanwhile.
 * A slow attempt, which usually starts a process, is followed by a longer pause than a quick request.
 * @param label the start of the error message on timeout
 */
export function eventually<T>(label: string, attempt: () => T | Promise<T>, seconds = 180): Promise<T> {
  const start = performance.now();
  let attemptStart = 0;
  const timedAttempt = async () => {
    attemptStart = performance.now();
    return attempt();
  };

  const getPauseMs = (): number =>
    performance.now() - attemptStart < 50 ? getPauseAfterQuickCheck(start) : getPauseAfterSlowCheck(start);

  return retry(timedAttempt, {
    timeoutMs: seconds * 1000,
    intervalMs: getPauseMs,
    onTimeout: ({ cause }) => {
      const error: unknown = cause instanceof AggregateError ? cause.errors[0] : cause;
      throw new Error(`${label}: timed out after ${seconds} s: ${formatErrorWithCause(error)}`, { cause: error });
    },
  });
}

/** One sample from every server, in server order. */
interface ProbeRound {
  readonly time: number;
  readonly samples: readonly Sample[];
}

/**
 * Waits until the servers pass the quorum gate's health assessment and keep passing it.
 * @param stableSeconds how long they must stay healthy. The default exceeds autopilot's update interval, because a
 *   server that has just restarted still looks healthy in autopilot's previous state.
 * @returns seconds until they became healthy
 * @throws after 120 s, with the reasons why they are unhealthy
 */
export async function waitUntilHealthy(
  cluster: ObservableCluster,
  stableSeconds: number = sampling.seconds,
): Promise<number> {
  const startedAt = Date.now();
  const servers = listNodeNames(cluster, "server");
  const rounds: ProbeRound[] = [];

  const check = async () => {
    const time = Date.now();
    const samples = await Promise.all(servers.map((name) => probeServer(cluster.api(name))));
    rounds.push({ time, samples });

    // Drop the oldest rounds until the rest are healthy, or only the minimum number is left.
    let verdict = assessRounds(servers, rounds);
    while (!verdict.ok && rounds.length > sampling.samples) {
      rounds.shift();
      verdict = assessRounds(servers, rounds);
    }

    const healthySince = elementAt(rounds).time;
    if (verdict.ok && time - healthySince > stableSeconds * 1000) return (healthySince - startedAt) / 1000;
    if (!verdict.ok && time - startedAt > healthTimeoutMs) {
      throw new Error(`the servers did not become healthy: ${verdict.reasons.map(formatBlocker).join("; ")}`);
    }
    return new Pending("not stable yet");
  };
  // The check has its own deadline, which does not cut a healthy period short.
  return poll(check, { timeoutMs: Infinity, intervalMs: 100 });
}

function assessRounds(servers: readonly string[], rounds: readonly ProbeRound[]): QuorumResult {
  const reports = servers.map((name, index) => {
    const samples = rounds.map((round) => elementAt(round.samples, index));
    return { name, view: { samples } };
  });
  return checkQuorum(reports);
}

/** Waits until the leader reports a critical health check for `node`. */
export async function waitUntilNodeFailed(cluster: ObservableCluster, node: string): Promise<void> {
  await eventually(`${node} was not marked as failed`, async () => {
    const leader = cluster.api(await cluster.waitForLeader());
    const checks = await leader.get<{ Status: string }[]>(`health/node/${node}`);
    const isCritical = checks.some(({ Status }) => Status === "critical");
    assert(isCritical, "none of its checks is critical");
  });
}

const emptySample: Sample = {
  leader: null,
  health: null,
  raft: null,
  members: null,
  self: null,
  runs: "",
  minQuorum: 0,
};

/** Collects the same sample as lib/remote/consul/quorum.sh, with the requests in the same order. */
async function probeServer(api: Api): Promise<Sample> {
  type Members = { Name: string; Status: number; Tags: { role: string } }[];

  const leader = await getOrNull<string>(api, "status/leader");
  if (leader === null) return emptySample;

  const [health, raft, members] = await Promise.all([
    getOrNull<NonNullable<Sample["health"]>>(api, "operator/autopilot/health"),
    getOrNull<NonNullable<Sample["raft"]>>(api, "operator/raft/configuration"),
    getOrNull<Members>(api, "agent/members"),
  ]);
  // Read the server's own Raft state last, so that it can have caught up with the index the leader reported.
  const self = await getOrNull<{ Stats: { raft: NonNullable<Sample["self"]> } }>(api, "agent/self");

  const servers = members?.filter(({ Tags }) => Tags.role === "consul") ?? null;
  const raftStats = self?.Stats.raft ?? null;
  return normalizeSample({ leader, health, raft, members: servers, self: raftStats, runs: "", minQuorum: 0 });
}

/** Returns the response body, or null if the request fails. */
async function getOrNull<T>(api: Api, path: string): Promise<T | null> {
  try {
    return await api.get<T>(path);
  } catch (error) {
    // Autopilot reports an unhealthy cluster with status 429 and the usual JSON body.
    if (error instanceof ApiError && error.body.startsWith("{")) return JSON.parse(error.body) as T;
    return null;
  }
}
