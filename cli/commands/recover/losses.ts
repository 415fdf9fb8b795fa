// What a recovery loses, as far as that is known, and what it could not find out.

import { formatCommand } from "../../../lib/util/hints";
import { formatStackOptions } from "../../deployment/hints";
import type { Stack } from "../../deployment/stack";
import { isSplit, listNames, Server, withRole } from "./assess";
import type { SnapshotSearch } from "./compare";
import { comparePositions, LogPosition } from "./report";

/** @returns the ID of the newest snapshot, if it has entries that no survivor has */
export function findNewerSnapshot(servers: readonly Server[], { newest }: SnapshotSearch): string | undefined {
  const kept = findLastKeptEntry(servers);
  return newest && kept && comparePositions(newest.lastEntry, kept) > 0 ? newest.id : undefined;
}

function findLastKeptEntry(servers: readonly Server[]): LogPosition | undefined {
  const entries = withRole(servers, "survivor").flatMap(({ report }) => report?.lastEntry ?? []);
  return entries.sort(comparePositions).at(-1);
}

export function formatRestoreCommand(stack: Stack, snapshotId: string): string {
  return `\`${formatCommand("snapshot", `restore ${snapshotId} ${formatStackOptions(stack)}`)}\``;
}

export function describeLosses(stack: Stack, servers: readonly Server[], snapshots: SnapshotSearch): string[] {
  return [
    ...describeOtherServers(servers),
    ...describeSnapshots(stack, servers, snapshots),
    "May be lost: acknowledged writes that had not reached a survivor, including the revocation of tokens.",
    "May take effect: writes that failed or timed out when quorum was lost.",
  ];
}

function describeOtherServers(servers: readonly Server[]): string[] {
  if (isSplit(servers)) {
    return [`Will be lost: every write that ${listNames(withRole(servers, "reset"))} accepted since the split.`];
  }

  const survivors = withRole(servers, "survivor");
  const unread = servers.filter(({ report }) => report?.lastEntry === undefined);
  const others = servers.filter((server) => !survivors.includes(server));

  // An empty server has replaced one whose log is gone.
  const isComparable = (server: Server): boolean =>
    server.role === "reset" && !unread.includes(server) && findLastKeptEntry(servers) !== undefined;
  const uncompared = others.filter((server) => !isComparable(server));

  const lines = unread.flatMap(({ name, logProblem }) =>
    logProblem === undefined ? [] : [`Cannot read the log of ${name}: ${logProblem}`],
  );
  if (uncompared.length > 0) {
    lines.push(
      `Cannot compare ${listNames(survivors)} with ${listNames(uncompared)}. If the survivors were down or lagging ` +
        "before the outage, every write since then is lost.",
    );
  }
  return lines;
}

export function describeSnapshots(stack: Stack, servers: readonly Server[], snapshots: SnapshotSearch): string[] {
  const { newest, gaps } = snapshots;
  const lines = gaps.length > 0 ? [`Cannot compare with every snapshot: ${gaps.join("; ")}.`] : [];
  if (newest === undefined) return gaps.length > 0 ? lines : ["There is no snapshot to compare with."];

  const survivors = listNames(withRole(servers, "survivor"));
  const snapshot = `snapshot ${newest.id} (term ${newest.lastEntry.term}, index ${newest.lastEntry.index})`;
  const restore = formatRestoreCommand(stack, newest.id);

  if (findLastKeptEntry(servers) === undefined) {
    return [
      `Cannot compare ${survivors} with ${snapshot}. If writes are missing afterwards, run ${restore}.`,
      ...lines,
    ];
  }
  if (findNewerSnapshot(servers, snapshots) === undefined) {
    return [`The log of ${survivors} is at least as recent as ${snapshot}.`, ...lines];
  }
  return [
    `Will be lost: acknowledged writes, because ${snapshot} is newer than the log of ${survivors}. ` +
      `To get its data back once there is a leader, run ${restore}.`,
    ...lines,
  ];
}
