import { groupBy } from "../collections";
import { fingerprint, isEquivalent, liveDigest, valueDigest } from "./compare";
import { DesiredState, reasonToRelease } from "./desired";
import type { LedgerRecord } from "./ledger";
import { DeclaredItem, idOf, ItemRef, Json, LiveItem } from "./model";
import type { Decision, ItemState, Step } from "./step";

export interface PlanOptions {
  /** Overwrite or delete values that were changed in Consul. */
  readonly force?: boolean;
  /** Delete managed items that are no longer declared. Defaults to true. */
  readonly prune?: boolean;
  /** Undeclared items that the user named one by one. A forced run deletes them even if they are not managed. */
  readonly named?: readonly ItemRef[];
}

/** Whether Consul has what the record's owner wrote, including a write whose result it never saw. */
export function matchesRecord(live: LiveItem, record: LedgerRecord | undefined): boolean {
  if (!record) return false;
  return record.stored === liveDigest(live, record.nodeChecks) || record.pending === fingerprint(live);
}

/** Whether Consul has the declared value. What Consul returned after the last write decides, if it is still there. */
export function isInSync(declared: DeclaredItem, live: LiveItem, record: LedgerRecord | undefined): boolean {
  const isAsStored = record?.stored === liveDigest(live, record?.nodeChecks);
  return isAsStored && live.kind !== "keys" ? record.declared === valueDigest(declared) : isEquivalent(declared, live);
}

/** Decides what to do with each item. @param records the ledger records of all stacks for these items */
export function planSteps(
  desired: DesiredState,
  items: readonly ItemState[],
  records: readonly LedgerRecord[],
  options: PlanOptions,
): Step[] {
  const ofOtherStacks = groupBy(
    records.filter(({ owner }) => owner !== desired.owner),
    idOf,
  );

  return items.map((item) => {
    const others = ofOtherStacks.get(idOf(item)) ?? [];
    const decision = item.declared
      ? planDeclared(item.declared, item, others, options)
      : planUndeclared(desired, item, others, options);
    return { ...item, ...decision };
  });
}

function conflictUnlessForced({ force }: PlanOptions, action: Decision["action"], reason: string): Decision {
  return force ? { action, overridden: reason } : { action: "conflict", reason };
}

function planDeclared(
  declared: DeclaredItem,
  { record, live, collision }: ItemState,
  others: readonly LedgerRecord[],
  options: PlanOptions,
): Decision {
  if (live && isInSync(declared, live, record)) return { action: "adopt" };

  const action = live ? "update" : "create";
  if (collision?.canForce) return conflictUnlessForced(options, action, collision.reason);
  if (collision) return { action: "conflict", reason: collision.reason };
  if (!live) return { action };

  const writer = others.find((other) => matchesRecord(live, other));
  if (writer?.moved || matchesRecord(live, record)) return { action };

  if (writer) return conflictUnlessForced(options, action, `stack ${writer.owner} manages it with a different value`);
  return conflictUnlessForced(options, action, record ? "changed in Consul" : "already exists with a different value");
}

function planUndeclared(
  desired: DesiredState,
  item: ItemState,
  others: readonly LedgerRecord[],
  options: PlanOptions,
): Decision {
  const { record, live } = item;
  const { force, prune = true, named = [] } = options;

  const other = others.find(({ moved }) => !moved);
  if (other) {
    // A stack whose first write has not succeeded would never delete the item, so this stack keeps its record until then.
    const action = other.stored === undefined ? "transfer" : "release";
    return { action, reason: `managed by stack ${other.owner}` };
  }

  const destination = desired.elsewhere.get(idOf(item));
  if (destination !== undefined) return { action: "transfer", reason: `declared in ${destination}` };

  const reason = reasonToRelease(desired, { ...item, file: record?.file });
  if (reason !== undefined) return { action: "release", reason };

  if (!live) return { action: "release" };
  if (force && named.some((other) => idOf(other) === idOf(item))) return { action: "delete" };

  const isUnchanged = matchesRecord(live, record);
  if (!isUnchanged && record?.stored === undefined) return { action: "release", reason: "not written by this stack" };
  if (!prune) return { action: "skip", reason: "no longer in the folder; --prune deletes it" };

  const hasUnmanagedToken = item.kind === "queries" && (live.value as Json).Token !== undefined && !record?.secret;
  if (hasUnmanagedToken) {
    return {
      action: "conflict",
      reason: "its Token is not in the folder and would be lost; push deletes it only by name",
    };
  }
  if (isUnchanged) return { action: "delete" };
  return conflictUnlessForced(options, "delete", "removed from the folder, but changed in Consul");
}
