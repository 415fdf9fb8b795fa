// Builds the records of the ledger. A record says that a stack manages an item. It is pending before a write and
// confirmed after it.

import { fingerprint, liveDigest, valueDigest } from "./compare";
import type { LedgerRecord } from "./ledger";
import { listSecretFields, mergeSecretFields } from "./mask";
import { DeclaredItem, LiveItem, pathOf } from "../consul/kinds/model";
import { lastDeclared, matchesRecord } from "./plan";
import { nodeCheckIds } from "../consul/kinds/registration";
import type { ItemState } from "./step";

/** The part of an item's record that follows from its declaration. */
export function expectedRecord(owner: string, item: DeclaredItem): LedgerRecord {
  const { kind, name, folder, secret, secretFields } = item;
  const file = item.file === pathOf(item) ? undefined : item.file;
  return { owner, kind, name, folder, file, declared: valueDigest(item), secret: secret || undefined, secretFields };
}

/** The record of an item that Consul has stored as `live`. */
export function confirmedRecord(owner: string, item: DeclaredItem, live: LiveItem, old?: LedgerRecord): LedgerRecord {
  const nodeChecks = nodeCheckIds(item);
  const index = item.kind === "keys" ? live.index : undefined;
  const stored = liveDigest(live, nodeChecks);
  // A restore can bring back a value with a field that the file no longer has.
  const secretFields = mergeSecretFields([item, { secretFields: old?.secretFields }]);
  return { ...expectedRecord(owner, item), stored, index, nodeChecks, queryId: live.queryId, secretFields };
}

/** Adds to the record that `push` leaves what the last update declared. A deleted item keeps a record for that. */
export function pushedRecord(before?: LedgerRecord, after?: LedgerRecord): LedgerRecord | undefined {
  const beforePush = lastDeclared(before);
  if (beforePush === lastDeclared(after)) return after;
  if (after) return { ...after, beforePush };
  return before && { ...before, beforePush, declared: undefined, stored: undefined, index: undefined };
}

/** The record that is saved before a write. If the run is killed, the next one recognizes the old and the new value. */
export function pendingRecord(
  owner: string,
  item: DeclaredItem,
  { record, live }: Pick<ItemState, "record" | "live">,
): LedgerRecord {
  const nodeChecks = record?.nodeChecks ?? nodeCheckIds(item);
  // An earlier killed run may have written the live value, which only the fingerprint that is replaced here shows.
  const stored = live && matchesRecord(live, record) ? liveDigest(live, nodeChecks) : record?.stored;

  return {
    ...expectedRecord(owner, item),
    declared: stored === record?.stored ? record?.declared : undefined,
    stored,
    pending: fingerprint(item),
    secret: item.secret || record?.secret,
    secretFields: listSecretFields({ declared: item, record }),
    nodeChecks,
  };
}
