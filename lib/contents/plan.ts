import { groupBy } from "../collections";
import { changedNodeFields, fingerprint, isEquivalent, liveDigest, valueDigest } from "./compare";
import { DesiredState, reasonToRelease } from "./desired";
import type { LedgerRecord } from "./ledger";
import { DeclaredItem, idOf, ItemRef, Json, LiveItem } from "./model";
import type { Decision, ItemState, Step } from "./step";

export interface PlanOptions {
  /** Overwrite or delete values that were changed in Consul. */
  readonly force?: boolean;
  /** Delete managed items that are no longer declared. Defaults to true. */
  readonly prune?: boolean;
  /** Undeclared items that the user named one by one. They are deleted even if they are not managed. */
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

function planDeclared(
  declared: DeclaredItem,
  { record, live, occupant }: ItemState,
  others: readonly LedgerRecord[],
  { force }: PlanOptions,
): Decision {
  if (!live) {
    const fields = occupant && !force ? changedNodeFields(declared, occupant) : [];
    if (fields.length === 0) return { action: "create" };
    return {
      action: "conflict",
      reason: `it would change ${fields.join(", ")} of an unmanaged node; set SkipNodeUpdate`,
    };
  }
  if (isInSync(declared, live, record)) return { action: "adopt" };

  const writer = others.find((other) => matchesRecord(live, other));
  if (force || writer?.moved || matchesRecord(live, record)) return { action: "update" };

  if (writer) return { action: "conflict", reason: `stack ${writer.owner} manages it with a different value` };
  return { action: "conflict", reason: record ? "changed in Consul" : "already exists with a different value" };
}

function planUndeclared(
  desired: DesiredState,
  item: ItemState,
  others: readonly LedgerRecord[],
  options: PlanOptions,
): Decision {
  const { record, live } = item;
  const { force, prune = true, named = [] } = options;

  const otherOwner = others.find(({ moved }) => !moved)?.owner;
  if (otherOwner !== undefined) return { action: "release", reason: `managed by stack ${otherOwner}` };

  const destination = desired.elsewhere.get(idOf(item));
  if (destination !== undefined) return { action: "transfer", reason: `declared in ${destination}` };

  const reason = reasonToRelease(desired, { ...item, file: record?.file });
  if (reason !== undefined) return { action: "release", reason };

  if (!live) return { action: "release" };
  if (named.some((other) => idOf(other) === idOf(item))) return { action: "delete" };

  const isUnchanged = matchesRecord(live, record);
  if (!isUnchanged && record?.stored === undefined) return { action: "release", reason: "not written by this stack" };
  if (!prune) return { action: "skip", reason: "no longer in the folder; --prune deletes it" };

  const hasUnmanagedToken = item.kind === "queries" && (live.value as Json).Token !== undefined && !record?.secret;
  if (hasUnmanagedToken && !force) {
    return { action: "conflict", reason: "its Token is not in the folder and would be lost" };
  }
  if (isUnchanged || force) return { action: "delete" };
  return { action: "conflict", reason: "removed from the folder, but changed in Consul" };
}
