// Decides whether quorum may be forced, and from which servers.
//
// The danger is split brain. A server that returns with its old data also has the old Raft configuration. A majority of
// such servers elects its own leader, which can overwrite the recovered log. So every server must either take part in
// the recovery or have no data any more.

import { formatCommand } from "../../../lib/util/hints";
import type { Host } from "../../../lib/transport/transport";
import { formatStackOptions, StackIdentity } from "../../deployment/hints";
import { crashLoopStatuses } from "../../deployment/servers/pod-hold";
import { comparePositions, formatRaftPeers, ServerReport } from "./report";

export interface Observation {
  readonly name: string;
  readonly host: Host;
  /** Undefined if no command can run on the host. */
  readonly report?: ServerReport | undefined;
  /** Why a running host did not report. */
  readonly problem?: string | undefined;
  /** What may still hold the data of a server that shows none, such as "disk d-1234". */
  readonly storage?: string | undefined;
}

/**
 * - `survivor`: has Raft data, and takes part in the recovery
 * - `empty`: has no Raft data, and joins afterwards
 * - `gone`: its data no longer exists
 * - `reset`: declared lost and reachable, so its data is set aside
 * - `abandoned`: declared lost and unreachable, so the operator must keep it from returning
 * - `unknown`: could return with its data
 */
export type Role = "survivor" | "empty" | "gone" | "reset" | "abandoned" | "unknown";

export interface Server extends Observation {
  readonly role: Role;
  /** Why the end of its log could not be read from its disk. */
  readonly logProblem?: string | undefined;
}

export type Assessment =
  | { readonly action: "refuse"; readonly reasons: readonly string[] }
  /** An interrupted run has restored quorum, or the lost servers have returned since. */
  | { readonly action: "finish" }
  | { readonly action: "recover" };

/**
 * Of two voters, each needs the other's vote, so Raft elects the more recent log. Of three, it could elect the second
 * most recent.
 */
const maxSurvivors = 2;

/** The copy, and the snapshot that Consul writes when it recovers from the copy. */
const copiesOfRaftData = 2;

/** @param lost the servers that the operator has declared lost */
export function assignRoles(observations: readonly Observation[], lost: readonly string[]): Server[] {
  return observations.map((server) => ({ ...server, role: getRole(server, lost.includes(server.name)) }));
}

function getRole({ host, report, problem, storage }: Observation, isDeclaredLost: boolean): Role {
  if (report?.raft?.peers.length === 0) return "empty";
  if (report?.data !== undefined) return isDeclaredLost ? "reset" : "survivor";
  // An interrupted run has set its data aside.
  if (report?.isPending === true) return "empty";

  const mayBeRunning = problem !== undefined || report?.raft !== undefined;
  if (storage === undefined && !mayBeRunning) return "gone";

  if (!isDeclaredLost) return "unknown";
  return crashLoopStatuses.includes(host.status) ? "reset" : "abandoned";
}

export function withRole(servers: readonly Server[], ...roles: Role[]): Server[] {
  return servers.filter(({ role }) => roles.includes(role));
}

export function listNames(servers: readonly Observation[]): string {
  return servers.map(({ name }) => name).join(", ");
}

/** @returns undefined unless every server reports its last entry */
export function findMostRecent(servers: readonly Server[]): Server | undefined {
  if (servers.length > 1 && servers.some(({ report }) => report?.lastEntry === undefined)) return undefined;
  return servers.find((candidate) => !servers.some((other) => isMoreRecent(other, candidate)));
}

function isMoreRecent({ report: a }: Server, { report: b }: Server): boolean {
  return a?.lastEntry !== undefined && b?.lastEntry !== undefined && comparePositions(a.lastEntry, b.lastEntry) > 0;
}

export function assess(servers: readonly Server[], stack: StackIdentity): Assessment {
  const leaders = listLeaders(servers);
  if (leaders.length === 1 && servers.some(({ report }) => report?.isPending)) {
    const reasons = checkForcedServers(servers, leaders.join(), stack);
    return reasons.length > 0 ? { action: "refuse", reasons } : { action: "finish" };
  }
  if (leaders.length > 0 && !givesUpOtherSide(servers)) {
    return { action: "refuse", reasons: [describeLeaders(leaders, stack)] };
  }

  // Each check assumes that those before it have passed.
  for (const check of [checkMajority, checkOthersAreGone, checkSurvivors]) {
    const reasons = check(servers, stack);
    if (reasons.length > 0) return { action: "refuse", reasons: [...reasons, ...warnAboutPeersFiles(servers)] };
  }
  return { action: "recover" };
}

/** A forced survivor is a quorum by itself. Beside a leader that took no part, it would elect a second one. */
function checkForcedServers(servers: readonly Server[], leader: string, stack: StackIdentity): string[] {
  const leaderReport = servers.find(({ name }) => name === leader)?.report;
  if (leaderReport?.isForced) return [];

  const leaderPeers = formatRaftPeers(leaderReport);
  const hasOwnPeers = ({ report }: Server): boolean =>
    report?.raft === undefined || formatRaftPeers(report) !== leaderPeers;

  return withRole(servers, "survivor", "reset")
    .filter((server) => server.report?.isForced === true && hasOwnPeers(server))
    .map(({ name }) => {
      const replace = formatCommand("server", `replace ${name} ${formatStackOptions(stack)}`);
      return (
        `${leader} is the leader, but an interrupted recovery gave ${name} a Raft configuration of its own. ` +
        `Do not start ${name} with its data. Run \`${replace}\`, and then this command again`
      );
    });
}

export function isSplit(servers: readonly Server[]): boolean {
  return listLeaders(servers).length > 1;
}

/** Whether the cluster is split, and the servers that are not declared lost are a minority with at most one leader. */
function givesUpOtherSide(servers: readonly Server[]): boolean {
  const survivors = withRole(servers, "survivor");
  return isSplit(servers) && !isSplit(survivors) && survivors.length * 2 <= servers.length;
}

/** The leaders that the servers see, by name if it is known. */
function listLeaders(servers: readonly Observation[]): string[] {
  const addresses = new Set(servers.map(({ report }) => report?.raft?.leader ?? ""));
  addresses.delete("");

  return [...addresses].map((address) => servers.find(({ report }) => report?.address === address)?.name ?? address);
}

function describeLeaders(leaders: readonly string[], stack: StackIdentity): string {
  const status = formatCommand("status", formatStackOptions(stack));
  return leaders.length === 1
    ? `${leaders.join()} is the leader, so quorum is not lost. \`${status}\` shows what else needs repair`
    : `the servers report different leaders: ${leaders.join(", ")}. If this persists, the cluster has a split brain: ` +
        "pass --lost for each server that returned after an earlier recovery";
}

/** This also covers a cluster that is only between two leaders. */
function checkMajority(servers: readonly Server[]): string[] {
  const survivors = withRole(servers, "survivor");
  const size = Math.max(servers.length, ...survivors.map(({ report }) => report?.raft?.peers.length ?? 0));
  if (survivors.length * 2 <= size) return [];

  const summary = `${survivors.length} of ${size} servers have their data, which is enough to elect a leader`;
  const stopped = survivors.filter(({ report }) => report?.raft === undefined);
  if (stopped.length === 0) {
    return [`${summary}. Check their certificates and disks, and that they can reach each other on port 8300`];
  }
  return [
    summary,
    ...stopped.map(({ name }) => `${name} is not responding. Start it, or pass --lost ${name} if its data is corrupt`),
  ];
}

function checkOthersAreGone(servers: readonly Server[]): string[] {
  const inspected = withRole(servers, "survivor", "empty", "reset").map(({ report }) => report?.address);
  const listening = new Set(servers.flatMap(({ report }) => report?.listening ?? []));
  const running = [...listening].filter((address) => !inspected.includes(address));

  return [
    ...withRole(servers, "unknown").map(describeUnknownServer),
    ...running.map((address) => `a server that cannot be queried is still running at ${address}. Repair it or stop it`),
  ];
}

function describeUnknownServer({ name, host, report, problem, storage = "its disk" }: Server): string {
  const fix = `If it is lost for good, delete ${storage}, or pass --lost ${name}`;
  if (problem !== undefined) return `${name} cannot be queried (${problem}), and may still be running. ${fix}`;
  if (report !== undefined) return `${name} shows no Raft data, but could return once ${storage} is mounted. ${fix}`;

  const state = host.status === "missing" ? "has no host" : `is ${host.status}`;
  return `${name} ${state}, and could return with its data. ${suggestStart(host)}. ${fix}`;
}

function suggestStart({ status, restartCommand, recreatedAutomatically }: Host): string {
  if (status === "Stopped" && restartCommand !== undefined) return `Start it with \`${restartCommand}\``;
  if (status === "missing" && recreatedAutomatically !== true) return "Recreate it with `pulumi up --refresh`";
  return "Try to bring it back first";
}

function checkSurvivors(servers: readonly Server[], stack: StackIdentity): string[] {
  const survivors = withRole(servers, "survivor");
  if (survivors.length === 0) {
    const restore = formatCommand("snapshot", `restore latest ${formatStackOptions(stack)}`);
    return [`no server has Raft data. Recreate the servers, then run \`${restore}\``];
  }
  if (survivors.length > maxSurvivors) {
    return [`at most ${maxSurvivors} survivors can take part. Pass --lost for those with the oldest logs`];
  }

  // The logs of a split cluster have different histories, so neither contains the other.
  const comparable = isSplit(servers) ? [] : withRole(servers, "reset");
  const moreRecent = comparable.filter((lost) => survivors.every((kept) => isMoreRecent(lost, kept)));
  return [
    ...moreRecent.map(
      ({ name }) =>
        `${name} has a more recent log than ${listNames(survivors)}. ` +
        `Omit --lost ${name} and start it, or delete its data if that is corrupt`,
    ),
    ...survivors.flatMap(checkDataDirectory),
  ];
}

function checkDataDirectory({ name, report }: Server): string[] {
  const { id = "", sizeKiB = 0, freeKiB = 0 } = report?.data ?? {};
  if (id === "") return [`${name} has no valid node-id file. Restart Consul there, which creates one`];

  const neededKiB = sizeKiB * copiesOfRaftData;
  if (freeKiB >= neededKiB) return [];

  const [needed, free] = [Math.ceil(neededKiB / 1024), Math.floor(freeKiB / 1024)];
  return [`${name} needs ${needed} MiB on its data disk, but ${free} MiB are free. Free space or enlarge the disk`];
}

function warnAboutPeersFiles(servers: readonly Server[]): string[] {
  return servers
    .filter(({ report }) => report?.hasPeersFile)
    .map(({ name }) => `${name} has a raft/peers.json from an unfinished recovery. Delete it before you start Consul`);
}
