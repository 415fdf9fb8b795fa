// Finds a split or diverged cluster, which servers cause if they return with their old data after `recover`.

import { getSamples, Server } from "../../../lib/consul/quorum";
import { formatCommand } from "../../../lib/util/hints";
import { Pending, poll } from "../../../lib/util/poll";
import type { CommandResult, Host } from "../../../lib/transport/transport";
import type { Servers } from "../../deployment/servers/servers";
import type { Check } from "../../report/finding";

/** What consistency.sh reports about one server. */
interface Comparison {
  readonly name: string;
  readonly leads: boolean;
  /** The size of its own Raft configuration, if it sees no leader. Otherwise 0. */
  readonly leaderlessPeers: number;
  readonly differences: readonly { readonly kind: string; readonly count: string }[];
  readonly isTooLarge: boolean;
  readonly failure: string | undefined;
}

export interface Consistency {
  /** How the cluster is split or has diverged. */
  readonly conflicts: readonly string[];
  /** Why servers could not be compared. */
  readonly failures: readonly string[];
  /** What was left out of the comparison. */
  readonly omissions: readonly string[];
}

/** An election or a change of membership can look like a conflict, so only what every round finds is reported. */
const rounds = 3;
const roundIntervalMs = 1000;

/** @param servers those on which Consul responds */
export async function queryConsistency(
  transport: Pick<Servers, "run" | "getDataDirectory">,
  servers: readonly (Server & { readonly host: Host })[],
): Promise<Consistency> {
  const hosts = servers.map(({ host }) => host);
  const [first, second] = hosts;
  if (first === undefined || second === undefined) return { conflicts: [], failures: [], omissions: [] };

  // Only its size is read. Local servers have different paths, but the same data.
  const dataDir = transport.getDataDirectory(first.name);

  const compare = async (): Promise<Comparison[]> => {
    const results = await transport.run(hosts, [{ script: "remote/diagnostics/consistency.sh", args: [dataDir] }]);
    return hosts.map(({ id, name }) => parseComparison(name, results.get(id)));
  };

  let isTooLarge: boolean | undefined;
  let lasting: Check[] | undefined;
  const runRound = async (): Promise<Check[] | Pending> => {
    const comparisons = await compare();
    isTooLarge ??= comparisons.some((comparison) => comparison.isTooLarge);

    const earlierIds = lasting?.map(({ id }) => id);
    lasting = listFindings(comparisons, servers).filter(({ id }) => earlierIds?.includes(id) ?? true);
    return lasting.length === 0 ? lasting : new Pending("the servers disagree");
  };
  const findings = await poll<Check[]>(runRound, {
    timeoutMs: Infinity,
    maxAttempts: rounds,
    intervalMs: roundIntervalMs,
    onTimeout: () => lasting ?? [],
  });

  return {
    conflicts: findings.filter(({ status }) => status === "fail").map(({ message }) => message),
    failures: findings.filter(({ status }) => status === "unknown").map(({ message }) => message),
    omissions: isTooLarge ? ["the servers' keys were not compared, because the data is too large"] : [],
  };
}

function parseComparison(name: string, result: CommandResult = { problem: "no response" }): Comparison {
  const output = "output" in result ? result.output : "";
  const get = (key: string): string | undefined => new RegExp(`^${key} (.*)$`, "m").exec(output)?.[1];

  return {
    name,
    leads: get("leads") !== undefined,
    leaderlessPeers: Number(get("leaderless") ?? 0),
    differences: [...output.matchAll(/^differs (\S+) (\d+)/gm)].map(([, kind = "", count = ""]) => ({ kind, count })),
    isTooLarge: get("too-large") !== undefined,
    failure: "problem" in result ? result.problem : get("unknown"),
  };
}

/** A finding's ID is the same in every round for as long as the cause lasts. */
function listFindings(comparisons: readonly Comparison[], servers: readonly Server[]): Check[] {
  const leaders = comparisons.filter(({ leads }) => leads).map(({ name }) => name);
  if (leaders.length > 1) {
    const message =
      `the cluster is split: ${leaders.toSorted().join(" and ")} are each a leader, and accept different writes. ` +
      "Stop the servers that returned after `recover`";
    return [{ id: message, status: "fail", message }];
  }

  const leader = servers.find(({ name }) => name === leaders[0]);
  return comparisons.flatMap((comparison) => checkFollower(comparison, leader) ?? []);
}

function checkFollower(comparison: Comparison, leader: Server | undefined): Check | undefined {
  const { name, leaderlessPeers, differences, failure } = comparison;

  const leaderPeers = getSamples(leader?.view).at(-1)?.raft?.Servers;
  const isExcluded = leaderPeers?.every(({ Node }) => Node !== name && Node !== "(unknown)") === true;
  if (isExcluded && leaderlessPeers > 0) {
    const message =
      `the cluster is split: ${name} has a Raft configuration of its own, and is not a peer of the leader ` +
      `${leader?.name}. Stop it before it elects a second leader with other servers`;
    return { id: `${name} excluded`, status: "fail", message };
  }

  if (differences.length > 0) {
    const counts = differences.map(({ kind, count }) => `${kind}: ${count}`).join(", ");
    const message =
      `the servers have diverged: ${name} and the leader have different data (${counts}). ` +
      "Restart no server before you have saved each one's copy";
    return { id: `${name} differs`, status: "fail", message };
  }

  if (failure === undefined) return undefined;
  const message = `cannot compare the data of ${name} with the leader's: ${failure}. Run \`${formatCommand("status")}\` again`;
  return { id: `${name} unknown`, status: "unknown", message };
}
