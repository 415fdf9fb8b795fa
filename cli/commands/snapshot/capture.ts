import { randomUUID } from "crypto";
import { manualRestoreHint } from "../../../lib/snapshots/compatibility";
import { saveOnServer } from "../../../lib/snapshots/files";
import { SnapshotSummary, summarizeSnapshot } from "../../../lib/snapshots/summary";
import { showProgress } from "../../framework/output";
import { SnapshotContext } from "../../snapshots/context";
import { prepareLocalSnapshots } from "../../snapshots/data-loss";
import { downloadFile, reserveWorkDir } from "../../snapshots/transfer";
import { LeaderCluster } from "./cluster";

/** The current state of the cluster, as a snapshot on this machine. */
export interface Capture {
  readonly file: string;
  readonly summary: SnapshotSummary;
}

/** Reads all keys at one Raft index and in bounded memory, which the HTTP API offers no other way to do. */
export async function captureCluster(context: SnapshotContext, { leader, clusterId }: LeaderCluster): Promise<Capture> {
  const { servers, workspace } = context;
  prepareLocalSnapshots(context, clusterId);

  showProgress(`reading the current state from ${leader.name}`);
  const workDir = reserveWorkDir(context, leader);
  const saved = await saveOnServer(servers, leader, workDir.path, "manual");
  if (saved === undefined) throw new Error(`${leader.name} did not report the snapshot's file`);

  const file = workspace.path(`live-${randomUUID()}.snap`);
  await downloadFile(context, { host: leader, path: saved.path }, saved.bytes, file);
  await workDir.remove();

  const summary = await summarizeSnapshot(file).catch((cause: unknown) => {
    const { message } = cause as Error;
    throw new Error(`cannot read the cluster's current state: ${message}. Try again, or ${manualRestoreHint}`, {
      cause,
    });
  });
  return { file, summary };
}
