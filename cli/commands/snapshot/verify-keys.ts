import { WriteResult } from "../../../lib/restore/change";
import { KeyScope, listUnrestoredKeys } from "../../../lib/restore/key-changes";
import { findDifferentKeys } from "../../../lib/restore/write-keys";
import { retryTransient } from "../../../lib/consul/api/retry";
import { showProgress } from "../../framework/output";
import { SnapshotContext } from "../../snapshots/context";
import { captureCluster } from "./capture";
import { waitForCluster } from "./cluster";
import { countKeyWrites, KeyPlan } from "./plan";

interface KeyResult extends WriteResult {
  /** Why the keys could not be read back, as when that exceeds the quota of Cloud Assistant. Empty if they were. */
  readonly warnings: readonly string[];
}

/** Reads the keys of a plan back, and adds those that differ from the snapshot to the result of their writes. */
export async function verifyKeys(
  context: SnapshotContext,
  scope: KeyScope,
  plan: KeyPlan,
  written: WriteResult,
): Promise<KeyResult> {
  // A rejected key may be unreadable too, and the restore is incomplete in any case.
  if (countKeyWrites(plan) === 0 || written.failed.length > 0) return { ...written, warnings: [] };

  showProgress("reading the keys back");
  try {
    const different = await listDifferentKeys(context, scope, plan);
    return { skipped: [...new Set([...written.skipped, ...different])], failed: [], warnings: [] };
  } catch (error) {
    return { ...written, warnings: [`the keys were written, but cannot be read back: ${(error as Error).message}`] };
  }
}

async function listDifferentKeys(context: SnapshotContext, scope: KeyScope, { writes }: KeyPlan): Promise<string[]> {
  if (writes !== undefined) return retryTransient(() => findDifferentKeys(context.consul.send, writes));

  const { file } = await captureCluster(context, await waitForCluster(context));
  return listUnrestoredKeys(scope, file);
}
