// Decides how a whole snapshot is restored, and what becomes of a restore that was interrupted.

import { existsSync } from "fs";
import { resolve } from "path";
import { OperationLock } from "../../../lib/consul/lock/operation-lock";
import { DeadImport } from "../../../lib/restore/peer-imports";
import { parsePendingRestore, PendingRestore } from "../../../lib/restore/records";
import { isForeignCluster } from "../../../lib/snapshots/cluster";
import { snapshotTimeoutSeconds } from "../../../lib/snapshots/files";
import { formatDocsPath } from "../../../lib/util/hints";
import { formatReference } from "../../deployment/hints";
import { PlanOptions } from "../../framework/confirm";
import { showProgress } from "../../framework/output";
import { Operation } from "../../operation/runner";
import { SnapshotContext } from "../../snapshots/context";
import { readRecordedClusterId } from "../../snapshots/data-loss";
import { describeUnfinishedRestore } from "../../snapshots/hints";
import { Snapshot } from "../../snapshots/select";
import { LeaderCluster, waitForCluster } from "./cluster";
import { compareWithCluster, Comparison, RestoreFlags } from "./comparison";
import { findRemainingImports, formatDeadImports, removeDeadImports } from "./dead-imports";
import { finishRestore } from "./finish-restore";
import { createOperation, Proposal } from "./operation";
import { findAgentsRoot } from "./pending";
import { proposeDataRestore } from "./restore-data";
import { proposeStateRestore } from "./restore-state";
import { identifyHistory } from "./safety";
import { fetchTarget, Source, SourceOptions } from "./source";

export type RestoreOptions = PlanOptions & RestoreFlags & SourceOptions;

/** @param target an operand among the stack's own snapshots, or what `--from` names */
export async function restore(
  context: SnapshotContext,
  target: string | Source,
  options: RestoreOptions,
): Promise<Operation> {
  const flags = listFlags(options);

  // A file is checked first, so that a corrupt one is rejected without waiting for the servers.
  let snapshot = isExistingFile(target) ? await fetchTarget(context, target) : undefined;
  // What the user confirms is this comparison. Whatever changes afterwards fails its check-and-set.
  let comparison: Comparison | undefined;
  let remainingImports: DeadImport[] | undefined;

  async function propose(lock: OperationLock | undefined): Promise<Proposal> {
    if (lock) await waitForEarlierRuns(context);
    const cluster = await waitForCluster(context);
    const fingerprint = await identifyHistory(context, cluster, options);

    const pending = parsePendingRestore(cluster.pendingRestore);
    const isWritten = pending !== undefined && isInEffect(pending) && hasFlags(pending, flags);
    if (isWritten && snapshot === undefined && target === pending.id) return proposeToFinish(context, pending, []);

    snapshot ??= await fetchTarget(context, target, findEmptyClusterId(context, cluster));
    const isSameSnapshot = pending?.digest === snapshot.summary.digest;
    if (isWritten && isSameSnapshot) {
      remainingImports ??= await findRemainingImports(context, snapshot, cluster);
      return proposeToFinish(context, pending, remainingImports);
    }
    if (pending && !isSameSnapshot && isLatest(target)) {
      throw createAmbiguityError(pending, snapshot, formatReference(context));
    }

    const hasSource = typeof target !== "string";
    comparison ??= await compareWithCluster(context, snapshot, cluster, { ...options, hasSource });

    const args = [...describeTarget(target, snapshot, options), ...flags];
    const rootId = findAgentsRoot(pending, cluster);
    const job = { comparison, args, interrupted: isSameSnapshot ? pending : undefined, rootId };
    const proposal = comparison.isFullState
      ? proposeStateRestore(context, job, lock)
      : proposeDataRestore(context, job);
    return { ...proposal, fingerprint };
  }

  return createOperation(context, "restore", ({ lock }) => propose(lock));
}

function isInEffect({ stage }: PendingRestore): boolean {
  return stage === undefined || stage === "reconciling";
}

function isExistingFile(target: string | Source): boolean {
  return typeof target === "string" ? target !== "latest" && existsSync(target) : "file" in target;
}

function isLatest(target: string | Source): boolean {
  return typeof target === "string" ? target === "latest" : "bucket" in target && target.id === undefined;
}

function findEmptyClusterId(context: SnapshotContext, cluster: LeaderCluster): string | undefined {
  return isForeignCluster(cluster, readRecordedClusterId(context)) ? cluster.clusterId : undefined;
}

/** The options that change what is written. */
const flagNames = {
  restoreDeletedAcls: "--restore-deleted-acls",
  withUserTokens: "--with-user-tokens",
  ignoreDatacenter: "--ignore-datacenter",
  fullState: "--full-state",
} as const;

function listFlags(options: RestoreFlags): string[] {
  return Object.entries(flagNames).flatMap(([option, flag]) => (options[option as keyof RestoreFlags] ? [flag] : []));
}

/** A record of an earlier release has no arguments, and that release had no --full-state. */
function hasFlags({ args }: PendingRestore, flags: readonly string[]): boolean {
  return args ? flags.every((flag) => args.includes(flag)) : !flags.includes(flagNames.fullState);
}

/** Returns the arguments that name this very snapshot, also once another one is the latest. */
function describeTarget(
  target: string | Source,
  { id }: Snapshot,
  { fromRegion, fromEndpoint }: SourceOptions,
): string[] {
  if (typeof target === "string") return [isExistingFile(target) ? resolve(id) : id];
  if ("file" in target) return ["--from", resolve(id)];

  return [
    ...["--from", `${target.bucket.url}${id}.snap`],
    ...(fromRegion === undefined ? [] : ["--from-region", fromRegion]),
    ...(fromEndpoint === undefined ? [] : ["--from-endpoint", fromEndpoint]),
  ];
}

/** The operator may want to resume, and the latest snapshot may even be of the half-restored data. */
function createAmbiguityError(pending: PendingRestore, latest: Snapshot, stack: string): Error {
  return new Error(
    `${describeUnfinishedRestore(pending, stack)}.\n` +
      `The latest snapshot is another one, so nothing was changed. To restore that instead, pass its ID: ${latest.id}`,
  );
}

/** The snapshot is already in effect. Restoring it again would lose the writes that were made since. */
function proposeToFinish(context: SnapshotContext, pending: PendingRestore, imports: readonly DeadImport[]): Proposal {
  const { id, started, run } = pending;
  const remainder = imports.length > 0 ? "has one step left" : "only has to be verified";

  return {
    lines: [
      `The restore of ${id} took effect at ${started}, and ${remainder}. Later writes are kept.`,
      ...formatDeadImports(imports),
    ],
    question: imports.length > 0 ? "Finish the restore?" : undefined,
    json: { id, resumed: true },
    fingerprint: run,
    apply: async (signal) => {
      if (pending.stage === "reconciling") {
        throw new Error(
          `Consul has restored ${id}, but the server that was putting the current tokens back is down. Start it, and ` +
            `run this command again. If it is lost, see ${formatDocsPath("runbooks/restore-snapshot.md#restore-a-snapshot-manually")}`,
        );
      }
      const warnings = await removeDeadImports(context, imports, signal);
      const report = await finishRestore(context, pending, warnings, signal);
      return { ...report, json: { ...report.json, resumed: true } };
    },
  };
}

/** A server carries on with a restore whose command was killed. Also removes the files that such a command left. */
async function waitForEarlierRuns(context: SnapshotContext): Promise<void> {
  const command = [{ script: "snapshots/restore.sh", args: ["resume", context.store.directory] }] as const;
  const hosts = await context.servers.listActive();

  const owners = context.store.isShared ? hosts.slice(0, 1) : hosts;
  for (const result of (await context.servers.run(owners, command, snapshotTimeoutSeconds)).values()) {
    if ("problem" in result && result.ran) showProgress(`warning: cannot finish an earlier restore: ${result.problem}`);
  }
}
