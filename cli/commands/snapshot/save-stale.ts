// Saves what the servers have while there is no leader. The result may lack acknowledged writes, so it goes only to a
// file: among the stored snapshots, its time would make it `latest`.

import { rename, rm } from "fs/promises";
import { SnapshotSummary, summarizeSnapshot } from "../../../lib/snapshots/summary";
import { formatCommand } from "../../../lib/util/hints";
import { Host } from "../../../lib/transport/transport";
import { formatStackOptions } from "../../deployment/hints";
import { SnapshotContext } from "../../snapshots/context";
import { formatBytes, formatCount } from "../../snapshots/format";
import { downloadFile, reserveWorkDir } from "../../snapshots/transfer";
import { checkDestination, writeDestination } from "./destination";
import { SnapshotResult } from "./result";
import { takeSnapshot } from "./save";

interface StaleSnapshot {
  readonly server: string;
  readonly bytes: number;
  readonly summary: SnapshotSummary;
}

/** Takes a snapshot on every running server, and keeps the most recent one in `file`. */
export async function saveStale(context: SnapshotContext, file: string): Promise<SnapshotResult> {
  checkDestination(file);

  const failures: string[] = [];
  const { server, bytes, summary } = await writeDestination(context.workspace, file, (partial) =>
    saveMostRecent(context, partial, failures),
  );

  const { counts, meta } = summary;
  const warnings = [
    `it has what ${server} had applied (term ${meta.Term}, index ${meta.Index}), and may lack acknowledged writes`,
    ...failures.map((failure) => `not compared with ${failure}`),
  ];
  return {
    exitCode: 0,
    lines: [
      `Saved the stale snapshot ${file}: ${formatCount(counts.keys, "key")}, ${formatBytes(bytes)}`,
      ...warnings.map((warning) => `Warning: ${warning}`),
    ],
    json: { ok: true, id: file, bytes, keys: counts.keys, locations: ["file"], warnings },
  };
}

/** @param failures receives the reason for each server that returns no snapshot */
async function saveMostRecent(context: SnapshotContext, file: string, failures: string[]): Promise<StaleSnapshot> {
  const candidate = `${file}.next`;
  context.workspace.onClose(() => rm(candidate, { force: true }));

  let kept: StaleSnapshot | undefined;
  for (const host of await context.servers.listActive()) {
    const snapshot = await downloadStale(context, host, candidate).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code === "ENOSPC") throw error;
      failures.push(`${host.name}: ${(error as Error).message}`);
    });
    if (snapshot === undefined || (kept !== undefined && !isMoreRecent(snapshot, kept))) continue;

    await rename(candidate, file);
    kept = snapshot;
  }
  if (kept !== undefined) return kept;

  const hint =
    "A server that has restarted without quorum may have applied nothing yet. " +
    `\`${formatCommand("recover", formatStackOptions(context))}\` backs up its Raft data before it changes anything`;
  throw new Error(["no running server returned a snapshot", ...failures, hint].join("\n"));
}

async function downloadStale(context: SnapshotContext, host: Host, file: string): Promise<StaleSnapshot> {
  // Outside the listed directories, in case this command is killed.
  const directory = reserveWorkDir(context, host).path;
  const { path, bytes } = await takeSnapshot({ ...context, store: { ...context.store, directory } }, host, "stale");

  await rm(file, { force: true });
  await downloadFile(context, { host, path }, bytes, file);
  return { server: host.name, bytes, summary: await summarizeSnapshot(file) };
}

/** A server applies only committed entries, so the index alone orders them. */
function isMoreRecent(snapshot: StaleSnapshot, other: StaleSnapshot): boolean {
  return snapshot.summary.meta.Index > other.summary.meta.Index;
}
