// `restore --kv-prefix`: brings back the keys under a prefix. It deletes nothing, and is safe to repeat.

import { KeyScope } from "../../../lib/restore/key-changes";
import { findOwners } from "../../../lib/restore/owners";
import { listServerVersions } from "../../../lib/snapshots/compatibility";
import { readKeys } from "../../../lib/snapshots/keys";
import { formatCommand } from "../../../lib/util/hints";
import { PlanOptions } from "../../framework/confirm";
import { abandonOnAbort } from "../../framework/signals";
import { Operation } from "../../operation/runner";
import { SnapshotContext } from "../../snapshots/context";
import { isOwnSnapshot } from "../../snapshots/data-loss";
import { formatCount } from "../../snapshots/format";
import { Snapshot } from "../../snapshots/select";
import { checkCopyLimit } from "../../snapshots/transfer";
import { writePlannedKeys } from "./bulk-writes";
import { captureCluster } from "./capture";
import { LeaderCluster, waitForCluster } from "./cluster";
import { formatKeyWarnings } from "./notices";
import { createOperation, Proposal } from "./operation";
import { countKeyWrites, formatAffected, formatHeading, KeyPlan, planKeys, toAffected } from "./plan";
import { SnapshotResult } from "./result";
import { identifyHistory, takeSafetySnapshot } from "./safety";
import { fetchTarget, Source } from "./source";
import { verifyKeys } from "./verify-keys";

interface Comparison {
  readonly scope: KeyScope;
  readonly keys: KeyPlan;
}

export async function restoreKeys(
  context: SnapshotContext,
  target: string | Source,
  prefix: string,
  options: PlanOptions,
): Promise<Operation> {
  const snapshot = await fetchTarget(context, target);
  await checkPrefix(snapshot, prefix);

  // What the user confirms is this comparison. A key that changes afterwards fails its check-and-set.
  let comparison: Comparison | undefined;
  return createOperation(context, "restore", async () => {
    const cluster = await waitForCluster(context);
    const fingerprint = await identifyHistory(context, cluster, options);
    comparison ??= await compare(context, snapshot, prefix, cluster);

    return propose(context, snapshot, comparison, fingerprint);
  });
}

async function checkPrefix({ id, file }: Snapshot, prefix: string): Promise<void> {
  const savedKeys = readKeys(file, prefix);
  const { done } = await savedKeys.next();
  await savedKeys.return(undefined);
  if (!done) return;

  const hint = prefix.startsWith("/")
    ? "Omit the leading slash"
    : `Try an older one: \`${formatCommand("snapshot", "list")}\``;
  throw new Error(`${id} has no key that starts with ${JSON.stringify(prefix)}. ${hint}`);
}

async function compare(
  context: SnapshotContext,
  snapshot: Snapshot,
  prefix: string,
  cluster: LeaderCluster,
): Promise<Comparison> {
  const live = await captureCluster(context, cluster);
  const isOwn = isOwnSnapshot(context, snapshot.summary, cluster);
  const scope = {
    savedFile: snapshot.file,
    liveFile: live.file,
    prefix,
    isOwn,
    managed: new Set<string>(),
    owners: findOwners(live.summary),
  };

  const keys = await planKeys(snapshot, scope, listServerVersions(live.summary, context.settings.version));
  await checkCopyLimit(context, keys.compressedBytes);
  return { scope, keys };
}

function propose(
  context: SnapshotContext,
  snapshot: Snapshot,
  { scope, keys }: Comparison,
  fingerprint: string,
): Proposal | SnapshotResult {
  const { id, warnings } = snapshot;
  const { prefix } = scope;
  const changes = { deletedSince: keys.create, changedSince: keys.overwrite, createdSince: keys["not-deleted"] };
  const json = {
    id,
    prefix,
    plan: { keys: changes, locks: keys.lock, owners: keys.owners, invalidKeys: keys.invalid },
    warnings,
  };

  const what = `the keys of ${context.name} that start with ${JSON.stringify(prefix)}`;
  const lockLines = formatAffected(keys.lock, "key", "of locks or semaphores will be left alone");
  if (countKeyWrites(keys) === 0) {
    const exception = lockLines.length > 0 ? ", except for locks" : "";
    const lines = [`Nothing to restore: the cluster has all of ${what} as they are in ${id}${exception}.`];
    return { exitCode: 0, lines: [...lines, ...lockLines], json: { ok: true, changed: false, ...json } };
  }

  async function apply(signal: AbortSignal): Promise<SnapshotResult> {
    const safetyId = await takeSafetySnapshot(context, snapshot, signal);
    const written = await writePlannedKeys(context, scope, keys, signal);
    const result = await abandonOnAbort(signal, () => verifyKeys(context, scope, keys, written));

    const [skipped, failed] = [toAffected(result.skipped), toAffected(result.failed)];
    const restored = countKeyWrites(keys) - skipped.count - failed.count;
    const ok = skipped.count + failed.count === 0;
    return {
      exitCode: ok ? 0 : 1,
      lines: [
        `Restored ${formatCount(restored, "key")} from ${id}. Safety snapshot: ${safetyId}`,
        ...formatAffected(skipped, "key", "changed after the plan and kept. Run the command again to overwrite"),
        ...formatAffected(failed, "key", "could not be written"),
        ...result.warnings.map((warning) => `Warning: ${warning}`),
      ],
      json: {
        ok,
        changed: true,
        ...json,
        restored,
        skipped,
        failed,
        safetySnapshot: safetyId,
        warnings: [...warnings, ...result.warnings],
      },
    };
  }

  const lines = [
    ...formatHeading(what, snapshot),
    ...formatAffected(keys.create, "key", "will be brought back"),
    ...formatAffected(keys.overwrite, "key", "changed since will be overwritten"),
    ...formatAffected(keys["not-deleted"], "key", "created since will be kept"),
    ...lockLines,
    ...formatKeyWarnings(keys),
    "The writes are not atomic. A key that changes after this plan is kept.",
  ];
  return { lines, question: "Restore these keys?", json, fingerprint, apply };
}
