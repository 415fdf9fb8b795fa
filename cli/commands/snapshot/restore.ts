import { stat } from "fs/promises";
import { AclMerge, mergeAclRecords, readAclRecords } from "../../../lib/consul/snapshots/acl-records";
import { acceptedClusterKey, pendingRestoreKey } from "../../../lib/consul/snapshots/cluster";
import { checkCompatibility, checkServerVersions } from "../../../lib/consul/snapshots/compatibility";
import { createSnapshotId, snapshotTimeoutSeconds } from "../../../lib/consul/snapshots/files";
import { writeMergedSnapshot } from "../../../lib/consul/snapshots/merge";
import { runOnHost } from "../../../lib/transport/transport";
import { showProgress } from "../../framework/output";
import { approve, PlanOptions } from "./approve";
import { Capture, captureCluster } from "./capture";
import { readRecordedClusterId } from "./data-loss";
import { finishRestore, parsePendingRestore, PendingRestore } from "./finish-restore";
import { formatHeading, formatRestorePlan, planRestore } from "./plan";
import { fetchSnapshot, isFileOperand, Snapshot } from "./select";
import { listSnapshotHosts, Report, Session, waitForCluster } from "./session";
import { uploadFile } from "./transfer";

export interface RestoreOptions extends PlanOptions {
  readonly restoreDeletedAcls?: boolean | undefined;
}

interface AppliedRestore {
  readonly pending: PendingRestore;
  readonly warnings: readonly string[];
}

const maxAttempts = 3;

/** Rolls the whole cluster back to a snapshot, or finishes the restore that an interrupted command began. */
export async function restore(session: Session, operand: string, options: RestoreOptions): Promise<Report> {
  checkServerVersions([session.stack.settings.version]);

  // A file is checked first, so that a corrupt one is rejected without waiting for the servers.
  const fromFile = isFileOperand(operand) ? await fetchSnapshot(session, operand) : undefined;

  if (!options.dryRun) await waitForEarlierRuns(session);
  const interrupted = parsePendingRestore((await waitForCluster(session)).pendingRestore);
  if (interrupted && operand === "latest") return resume(session, interrupted, options);

  const snapshot = fromFile ?? (await fetchSnapshot(session, operand));
  if (interrupted?.digest === snapshot.summary.digest) return resume(session, interrupted, options);

  const live = await captureCluster(session);
  checkCompatibility(snapshot.id, snapshot.summary, live.summary, session.stack.settings.version);

  const plan = await planRestore(snapshot, live, await mergeAcls(snapshot, live, options));
  const lines = [...formatHeading(`the cluster of ${session.stack.name}`, snapshot), ...formatRestorePlan(plan)];
  const json = { id: snapshot.id, plan, warnings: snapshot.warnings };
  const stopped = await approve(lines, json, "Restore the snapshot?", options);
  if (stopped) return stopped;

  const { pending, warnings } = await applyWithRetry(session, snapshot, live, options);
  const report = await finishRestore(session, pending, [...snapshot.warnings, ...warnings]);
  return { ...report, json: { plan, ...report.json } };
}

/** The snapshot is already in effect. Restoring it again would lose the writes that were made since. */
async function resume(session: Session, pending: PendingRestore, { dryRun }: PlanOptions): Promise<Report> {
  const message = `The restore of ${pending.id} took effect at ${pending.started}, and only has to be verified.`;
  if (dryRun) {
    return { exitCode: 0, lines: [message], json: { ok: true, changed: false, id: pending.id, resumed: true } };
  }

  showProgress(message);
  const report = await finishRestore(session, pending, []);
  return { ...report, json: { ...report.json, resumed: true } };
}

/** A server carries on with a restore whose command was killed. Also removes the files that such a command left. */
async function waitForEarlierRuns(session: Session): Promise<void> {
  const command = [{ script: "snapshots/restore.sh", args: ["resume", session.directory] }] as const;
  const hosts = await listSnapshotHosts(session);
  const reachable = hosts.filter(({ name }) => !session.stack.settings.gate.skip.includes(name));

  for (const result of (await session.transport.run(reachable, command, snapshotTimeoutSeconds)).values()) {
    if ("problem" in result && result.ran) showProgress(`warning: cannot finish an earlier restore: ${result.problem}`);
  }
}

async function mergeAcls(snapshot: Snapshot, live: Capture, options: RestoreOptions): Promise<AclMerge> {
  const isSameCluster = snapshot.summary.clusterId === live.summary.clusterId;
  const restoreMissing = options.restoreDeletedAcls === true || !isSameCluster;
  return mergeAclRecords(await readAclRecords(snapshot.file), await readAclRecords(live.file), restoreMissing);
}

async function applyWithRetry(
  session: Session,
  snapshot: Snapshot,
  planned: Capture,
  options: RestoreOptions,
): Promise<AppliedRestore> {
  for (let attempt = 1; attempt <= maxAttempts; attempt++) {
    // The plan may have waited for confirmation for any length of time.
    const live = attempt === 1 && options.yes ? planned : await captureCluster(session);
    const applied = await apply(session, snapshot, live, options);
    if (applied) return applied;
    showProgress("a policy, role or auth method changed in the meantime");
  }
  throw new Error("nothing was restored, because ACL policies or roles keep changing. Stop what changes them first");
}

/** @returns undefined if the capture is outdated. Nothing has changed in that case. */
async function apply(
  session: Session,
  snapshot: Snapshot,
  live: Capture,
  options: RestoreOptions,
): Promise<AppliedRestore | undefined> {
  const { transport, workspace, directory } = session;
  const { leader, workDir } = live;
  const { digest, meta, clusterId, counts } = snapshot.summary;

  const safetyId = createSnapshotId(leader.name, "safety");
  const started = new Date().toISOString();
  const pending: PendingRestore = { run: live.run, id: snapshot.id, digest, safetyId, started, keys: counts.keys };

  // Choosing a snapshot of another cluster accepts that cluster as the stack's own.
  const keys: Record<string, string> = { [pendingRestoreKey]: JSON.stringify(pending) };
  if (clusterId !== (readRecordedClusterId(session.stack) ?? clusterId)) keys[acceptedClusterKey] = clusterId;

  showProgress("adding the current tokens and servers to the snapshot");
  const merged = workspace.path("merged.snap");
  const { records: acl } = await mergeAcls(snapshot, live, options);
  const files = { savedFile: snapshot.file, savedMeta: meta, liveFile: live.file };
  await writeMergedSnapshot(merged, { ...files, acl, servers: transport.names, keys });

  // Raft stores its own, uncompressed copy on the same disk. The safety snapshot takes the place of the captured one.
  const neededBytes = (await stat(merged)).size + meta.Size;
  await uploadFile(session, merged, { host: leader, path: `${workDir}/merged.snap` }, neededBytes);

  workspace.throwIfClosed();
  live.release();
  showProgress(`taking a safety snapshot and restoring on ${leader.name}`);
  const args = ["apply", workDir, `${directory}/on-demand/${safetyId}.snap`];
  const result = await runOnHost(transport, leader, [{ script: "snapshots/restore.sh", args }], snapshotTimeoutSeconds);

  if ("problem" in result) {
    await checkFailedRestore(session, pending, `${leader.name}: ${result.problem}`);
    return { pending, warnings: [] };
  }
  if (result.output.includes("acls-changed")) return undefined;

  const lostTokens = Array.from(result.output.matchAll(/^lost-token (\S+)$/gm), ([, accessor]) => accessor);
  const warning = `tokens that logins created while the restore was prepared are lost: ${lostTokens.join(", ")}`;
  return { pending, warnings: lostTokens.length > 0 ? [warning] : [] };
}

/** A restore can take effect although its response is lost, for example in an election. @throws if it did not */
async function checkFailedRestore(session: Session, pending: PendingRestore, problem: string): Promise<void> {
  showProgress(`${problem}; checking whether the restore took effect`);
  await waitForCluster(session);
  await waitForEarlierRuns(session);

  const { pendingRestore } = await waitForCluster(session);
  if (parsePendingRestore(pendingRestore)?.run !== pending.run) {
    throw new Error(`nothing was restored: ${problem}. It is safe to run the command again`);
  }
}
