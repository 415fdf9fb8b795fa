import { randomUUID } from "crypto";
import { manualRestoreHint } from "../../../lib/consul/snapshots/compatibility";
import { snapshotTimeoutSeconds } from "../../../lib/consul/snapshots/files";
import { SnapshotSummary, summarizeSnapshot } from "../../../lib/consul/snapshots/summary";
import { Host, runOnAnyHost } from "../../../lib/transport/transport";
import { showProgress } from "../../framework/output";
import { prepareLocalSnapshots } from "./data-loss";
import { Session, waitForCluster } from "./session";
import { downloadFile, removeRemoteFile } from "./transfer";

/** The current state of the cluster, as a snapshot on this machine. */
export interface Capture {
  readonly file: string;
  readonly summary: SnapshotSummary;
  readonly leader: Host;
  /** The name of `workDir`. Identifies this attempt to restore. */
  readonly run: string;
  /** The directory on the leader for the files of restore.sh. */
  readonly workDir: string;
  /** Leaves `workDir` to the server. Otherwise it is removed when the command ends. */
  readonly release: () => void;
}

/** Reads the whole cluster at one Raft index, in bounded memory, which the HTTP API offers no other way to do. */
export async function captureCluster(session: Session): Promise<Capture> {
  const { transport, workspace, directory, stack } = session;
  const { leader, clusterId } = await waitForCluster(session);
  prepareLocalSnapshots(stack, clusterId);

  const run = `restore-${randomUUID()}`;
  const workDir = `${directory}/${run}`;
  const release = workspace.onClose(() => removeRemoteFile(session, { host: leader, path: workDir }));

  showProgress(`reading the current state from ${leader.name}`);
  const command = [{ script: "snapshots/restore.sh", args: ["capture", workDir] }] as const;
  const bytes = Number(await runOnAnyHost(transport, [leader], command, snapshotTimeoutSeconds));

  const file = workspace.path("live.snap");
  await downloadFile(session, { host: leader, path: `${workDir}/live.snap` }, bytes, file);
  const summary = await summarizeSnapshot(file).catch((cause: unknown) => {
    const { message } = cause as Error;
    throw new Error(`cannot read the cluster's current state: ${message}. Try again, or ${manualRestoreHint}`, {
      cause,
    });
  });
  return { file, summary, leader, run, workDir, release };
}
