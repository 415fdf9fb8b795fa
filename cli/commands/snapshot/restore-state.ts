// Replaces all state with Consul's own restore of the unmodified file, and then puts back what describes the present.
// The leader does both in one script, which goes on if the command is killed.

import { stat, writeFile } from "fs/promises";
import { Request } from "../../../lib/consul/api/client";
import { OperationLock } from "../../../lib/consul/lock/operation-lock";
import { applySelection, listAdded } from "../../../lib/restore/acl-selection";
import { listAdminTokens, reconcileAcls, reconcileCluster } from "../../../lib/restore/reconcile";
import { parsePendingRestore, PendingRestore, putAdditions, putPendingRestore } from "../../../lib/restore/records";
import { pendingRestoreKey } from "../../../lib/snapshots/cluster";
import { createSnapshotId, snapshotTimeoutSeconds } from "../../../lib/snapshots/files";
import { retryTransient } from "../../../lib/consul/api/retry";
import { Host, runOnAnyHost, runOnHost } from "../../../lib/transport/transport";
import { showProgress } from "../../framework/output";
import { SnapshotContext } from "../../snapshots/context";
import { reserveWorkDir, uploadFile } from "../../snapshots/transfer";
import { sendAll, waitForCluster } from "./cluster";
import { readLiveObjects, RestoreJob } from "./comparison";
import { describeStateRestore } from "./describe-restore";
import { finishRestore } from "./finish-restore";
import { Proposal } from "./operation";
import { createPendingRestore } from "./pending";
import { formatAffected, toAffected } from "./plan";
import { SnapshotResult } from "./result";
import { keepSource } from "./safety";

const script = "snapshots/restore.sh";
const maxAttempts = 3;

/** @param lock undefined if the proposal is only shown */
export function proposeStateRestore(
  context: SnapshotContext,
  job: RestoreJob,
  lock: OperationLock | undefined,
): Omit<Proposal, "fingerprint"> {
  const { id, warnings } = job.comparison.snapshot;
  const { lines, plan } = describeStateRestore(context.name, job.comparison);

  return {
    lines,
    question: "Restore the snapshot?",
    json: { id, plan, warnings },
    apply: async (signal) => {
      if (lock === undefined) throw new Error("a restore must hold the lock");

      const report = await restoreState(context, job, lock, signal);
      return { ...report, json: { plan, ...report.json } };
    },
  };
}

async function restoreState(
  context: SnapshotContext,
  job: RestoreJob,
  lock: OperationLock,
  signal: AbortSignal,
): Promise<SnapshotResult> {
  const { servers, store } = context;
  const { snapshot } = job.comparison;
  const { leader, pendingRestore: earlierRecord } = await waitForCluster(context);
  await keepSource(snapshot);

  // Raft stores its own, uncompressed copy on the same disk, next to the safety snapshot.
  const workDir = reserveWorkDir(context, leader);
  const sizes = await Promise.all(
    [snapshot.file, job.comparison.capture.file].map(async (file) => (await stat(file)).size),
  );
  const neededBytes = sizes.reduce((sum, size) => sum + size, snapshot.summary.meta.Size);
  await uploadFile(context, snapshot.file, { host: leader, path: `${workDir.path}/saved.snap` }, neededBytes);

  async function giveUp(reason: string): Promise<never> {
    const path = `kv/${pendingRestoreKey}`;
    await sendAll(context, [
      earlierRecord === "" ? { method: "DELETE", path } : { method: "PUT", path, body: earlierRecord },
    ]);
    await workDir.remove();
    throw new Error(`nothing was restored: ${reason}`);
  }

  for (let attempt = 1; attempt <= maxAttempts; attempt++) {
    const safetyId = createSnapshotId(leader.name, "safety");
    const pending = createPendingRestore(job, workDir.name, safetyId);
    await uploadReconciliation(context, job, pending, leader, workDir.path);

    signal.throwIfAborted();
    await sendAll(context, [putPendingRestore({ ...pending, stage: "starting" })]);
    workDir.release();

    showProgress(`taking a safety snapshot and restoring on ${leader.name}`);
    const command = [
      { script, args: ["apply", workDir.path, `${store.directory}/on-demand/${safetyId}.snap`] },
    ] as const;
    const result = await lock.keepAcross(() => runOnHost(servers, leader, command, snapshotTimeoutSeconds));

    if ("problem" in result) {
      const problem = `${leader.name}: ${result.problem}`;
      await replaceLostRecord(context, pending);
      const record = result.ran ? parsePendingRestore((await waitForCluster(context)).pendingRestore) : undefined;
      if (record?.run === pending.run && record.stage === "starting") return giveUp(problem);
      throw new Error(`${problem}. Run the command again to resume the restore`);
    }
    if (!result.output.includes("acls-changed")) return report(context, job, pending, result.output, signal);
    showProgress("a policy, role or auth method changed in the meantime");
  }

  return giveUp("ACL policies or roles keep changing. Stop what changes them first");
}

/**
 * Consul's restore removes the record, and the leader may have died before it wrote it again. The next run would then
 * take the snapshot's tokens and CA for the current ones. A record that exists stays.
 */
async function replaceLostRecord({ consul }: SnapshotContext, pending: PendingRestore): Promise<void> {
  const request = putPendingRestore({ ...pending, stage: "reconciling" });
  await consul.send([{ ...request, path: `${request.path}?cas=0` }]).catch(() => undefined);
}

/** Reads the present once more, and stores the requests that bring it back on the leader. */
async function uploadReconciliation(
  context: SnapshotContext,
  { comparison }: RestoreJob,
  pending: PendingRestore,
  leader: Host,
  workDir: string,
): Promise<void> {
  const { servers, consul, workspace } = context;
  const { snapshot, capture, saved, acl, scope, replacesLostCluster } = comparison;

  showProgress("recording the current tokens and servers");
  await runOnAnyHost(servers, [leader], [{ script, args: ["record", workDir] }]);
  const live = await readLiveObjects(context, comparison);
  const [savedAcl, liveAcl] = [saved.acl ?? [], live.acl ?? []];

  const added = replacesLostCluster ? [] : listAdded(acl);
  const requests = [
    putPendingRestore({ ...pending, stage: "reconciling" }),
    ...(live.acl ? reconcileAcls(savedAcl, applySelection(liveAcl, acl)) : []),
    ...putAdditions(pending.run, scope.isOwn ? (pending.index ?? 0) : 0, added),
    ...(await retryTransient(() => reconcileCluster(consul.send, snapshot.summary, capture.summary, live.activeNodes))),
    putPendingRestore(pending),
  ];

  const files = { tokens: listAdminTokens(savedAcl, liveAcl), requests: requests.map(formatRequest) };
  for (const [name, lines] of Object.entries(files)) {
    const text = lines.map((line) => `${line}\n`).join("");
    await writeFile(workspace.path(name), text, { mode: 0o600 });
    await uploadFile(context, workspace.path(name), { host: leader, path: `${workDir}/${name}` }, text.length);
  }
}

function formatRequest({ method, path, body = "" }: Request): string {
  return [method, path, body.toString()].join("\t");
}

/** @param output of `restore.sh apply` */
async function report(
  context: SnapshotContext,
  { comparison }: RestoreJob,
  pending: PendingRestore,
  output: string,
  signal: AbortSignal,
): Promise<SnapshotResult> {
  const listLines = (word: string) =>
    Array.from(output.matchAll(new RegExp(`^${word} (.*)$`, "gm")), ([, rest = ""]) => rest);
  const [lostTokens, failed] = [listLines("lost-token"), toAffected(listLines("rejected"))];

  const warning = `tokens that logins created while the restore was prepared are lost: ${lostTokens.join(", ")}`;
  const warnings = [...comparison.snapshot.warnings, ...(lostTokens.length > 0 ? [warning] : [])];
  // Consul's own restore is atomic, so only the requests that follow it can fail. Nothing is read back.
  const outcome = failed.count === 0 ? undefined : "incomplete";
  const { exitCode, lines, json } = await finishRestore(context, { ...pending, outcome }, warnings, signal);

  return {
    exitCode,
    lines: [...lines, ...formatAffected(failed, "request", "to put the current state back failed")],
    json: { ...json, failed },
  };
}
