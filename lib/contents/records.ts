// Builds the records of the ledger. A record says that a stack manages an item. It is pending before a write and
// confirmed after it.

import { fingerprint, liveDigest, valueDigest } from "./compare";
import type { LedgerRecord } from "./ledger";
import { DeclaredItem, LiveItem, pathOf } from "../consul/kinds/model";
import { matchesRecord } from "./plan";
import { nodeCheckIds } from "../consul/kinds/registration";
import type { ItemState } from "./step";

/** The part of an item's record that follows from its declaration. */
export function expectedRecord(owner: string, item: DeclaredItem): LedgerRecord {
  const { kind, name, folder, secret } = item;
  const file = item.file === pathOf(item) ? undefined : item.file;
  return { owner, kind, name, folder, file, declared: valueDigest(item), secret: secret || undefined };
}

/** The record of an item that Consul has stored as `live`. */
export function confirmedRecord(owner: string, item: DeclaredItem, live: LiveItem): LedgerRecord {
  const nodeChecks = nodeCheckIds(item);
  const index = item.kind === "keys" ? live.index : undefined;
  const stored = liveDigest(live, nodeChecks);
  return { ...expectedRecord(owner, item), stored, index, nodeChecks, queryId: live.queryId };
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
    nodeChecks,
  };
}
