// Decides on a step, such as create, delete or conflict, for each item. It compares what the stack declares, what
// Consul has (`live`) and the item's records in the ledger. It does no I/O.

import { isDeepStrictEqual } from "util";
import { fingerprint, isEquivalent, liveDigest, valueDigest } from "./compare";
import { DesiredState, reasonToRelease } from "./desired";
import type { LedgerRecord } from "./ledger";
import { DeclaredItem, idOf, ItemRef, Json, LiveItem } from "../consul/kinds/model";
import { nodeOf } from "../consul/kinds/registration";
import { Decision, isWrite, ItemState, Step } from "./step";

export interface PlanOptions {
  /** For `push`: overwrite or delete values that were changed in Consul. */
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

/** Whether Consul has what an update wrote, as opposed to `push` or someone else. */
function matchesUpdate(live: LiveItem, record: LedgerRecord | undefined): boolean {
  return matchesRecord(live, record) && record?.beforePush === undefined;
}

/** The `valueDigest` of what the last update declared. Empty if it did not declare the item. */
export function lastDeclared(record: LedgerRecord | undefined): string {
  return record?.beforePush ?? record?.declared ?? "";
}

/** Whether Consul has the declared value. What Consul returned after the last write decides, if it is still there. */
export function isInSync(declared: DeclaredItem, live: LiveItem, record: LedgerRecord | undefined): boolean {
  if (live.kind === "keys") return isDeepStrictEqual(declared.value, live.value);

  const isAsStored = record?.stored === liveDigest(live, record?.nodeChecks);
  return isAsStored ? record.declared === valueDigest(declared) : isEquivalent(declared, live);
}

/** Decides what to do with each item. @param records the ledger records of all stacks for these items */
export function planSteps(
  desired: DesiredState,
  items: readonly ItemState[],
  records: readonly LedgerRecord[],
  options: PlanOptions,
): Step[] {
  const otherStackRecordsById = Map.groupBy(
    records.filter(({ owner }) => owner !== desired.owner),
    idOf,
  );

  const steps = items.map((item): Step => {
    const otherStackRecords = otherStackRecordsById.get(idOf(item)) ?? [];
    const decision = item.declared
      ? planDeclared(item.declared, item, otherStackRecords, options)
      : planUndeclared(desired, item, otherStackRecords, options);
    return { ...item, ...decision };
  });

  // Writing a service also writes its node, which may be where the hotfix of another service is.
  const writtenNodes = new Set(steps.filter((step) => step.kind === "services" && isWrite(step)).map(nodeOf));
  return steps.map((step) =>
    step.action === "keep" && step.kind === "services" && writtenNodes.has(nodeOf(step))
      ? { ...step, action: "conflict", reason: `${step.reason}, and another service of its node is to be written` }
      : step,
  );
}

function conflictUnlessForced({ force }: PlanOptions, action: Decision["action"], reason: string): Decision {
  return force ? { action, overridden: reason } : { action: "conflict", reason };
}

function planDeclared(
  declared: DeclaredItem,
  { record, live, collision }: ItemState,
  otherStackRecords: readonly LedgerRecord[],
  options: PlanOptions,
): Decision {
  if (live && isInSync(declared, live, record)) return { action: "adopt" };

  const action = live ? "update" : "create";
  const writer = live && otherStackRecords.find((other) => matchesRecord(live, other));
  const reason = describeChange(live, record, writer);

  // Overwriting is safe if this stack wrote the live value, or the stack that wrote it has given the item up (`moved`).
  const matches = options.force ? matchesRecord : matchesUpdate;
  const isOwnValue = live && [record, writer?.moved && writer].some((candidate) => matches(live, candidate));

  // A file that has moved here is compared with the record of its old stack.
  const isFileUnchanged = (record ? [record] : otherStackRecords).map(lastDeclared).includes(valueDigest(declared));
  const wasDeletedByPush = record?.beforePush !== undefined && record.stored === undefined;
  const isHotfix = isFileUnchanged && (live ? !isOwnValue : wasDeletedByPush);
  if (isHotfix && !options.force) return { action: "keep", reason };

  if (collision?.canForce) return conflictUnlessForced(options, action, collision.reason);
  if (collision) return { action: "conflict", reason: collision.reason };
  return !live || isOwnValue ? { action } : conflictUnlessForced(options, action, reason);
}

/** @param writer the record of another stack that has written the live value */
function describeChange(live?: LiveItem, record?: LedgerRecord, writer?: LedgerRecord): string {
  if (!live || matchesRecord(live, record) || writer?.beforePush !== undefined) return "changed by `contents push`";
  if (writer) return `stack ${writer.owner} manages it with a different value`;
  return record ? "changed in Consul" : "already exists with a different value";
}

function planUndeclared(
  desired: DesiredState,
  item: ItemState,
  otherStackRecords: readonly LedgerRecord[],
  options: PlanOptions,
): Decision {
  const { record, live } = item;
  const { force, prune = true, named = [] } = options;

  const other = otherStackRecords.find(({ moved }) => !moved);
  if (other) {
    // A stack whose first write has not succeeded would never delete the item, so this stack keeps its record until
    // then.
    const action = other.stored === undefined ? "transfer" : "release";
    return { action, reason: `managed by stack ${other.owner}` };
  }

  const destination = desired.elsewhere.get(idOf(item));
  if (destination !== undefined) return { action: "transfer", reason: `declared in ${destination}` };

  const reason = reasonToRelease(desired, { ...item, file: record?.file });
  if (reason !== undefined) return { action: "release", reason };

  if (!live) return { action: "release" };

  const isNamedByUser = named.some((namedItem) => idOf(namedItem) === idOf(item));
  if (force && isNamedByUser) return { action: "delete" };

  if (record?.beforePush === "" && !force) return { action: "keep", reason: "added by `contents push`" };

  const isUnchanged = (force ? matchesRecord : matchesUpdate)(live, record);
  const hasConfirmedWrite = record?.stored !== undefined;
  if (!isUnchanged && !hasConfirmedWrite) return { action: "release", reason: "not written by this stack" };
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
