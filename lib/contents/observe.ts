// Reads what a sync plan needs: the live state of items and their records in the ledger. The ledger is split into
// shards, one KV key each, and only those that may need work are loaded.

import type { ConsulClient, Send } from "../consul/api/client";
import { findCollisions } from "./collisions";
import { DesiredState, folderFor, reasonToRelease } from "./desired";
import { allShards, isKeyShard, Ledger, LedgerRecord, loadLedger, scanLedger, shardOf, summarize } from "./ledger";
import { compareItems, DeclaredItem, idOf, indexById, ItemRef } from "../consul/kinds/model";
import { expectedRecord } from "./records";
import type { ItemState } from "./step";
import { readItems } from "./stores";
import { runReads } from "./transactions";

export interface Observation {
  readonly ledger: Ledger;
  /** The selected items that may need work. Keys that are known to be up to date are left out. */
  readonly items: readonly ItemState[];
  /** Everything that the stack manages now. */
  readonly managed: readonly (ItemRef & { readonly folder: string })[];
}

export interface ObserveOptions {
  /** Limits the run to some items. */
  readonly isSelected?: (item: ItemRef & { readonly folder: string }) => boolean;
  /** Items to read even if they are neither declared nor managed. */
  readonly named?: readonly ItemRef[];
  /** Includes the keys that `push` wrote and that match their files, so that an update can adopt them. */
  readonly includesPushed?: boolean;
}

/**
 * Reads the live state. A key's value is transferred only if it changed in its folder or in Consul, or has no record.
 */
export async function observe(
  client: ConsulClient,
  desired: DesiredState,
  options: ObserveOptions,
): Promise<Observation> {
  const { owner } = desired;
  const { isSelected = () => true, named = [], includesPushed = false } = options;
  const scan = await scanLedger(client, owner);

  const declaredByShard = Map.groupBy(desired.items, shardOf);
  const namedShards = new Set(named.map(shardOf));
  const needsLoading = (shard: number): boolean => {
    if (namedShards.has(shard) || scan.modified.has(shard) || (includesPushed && scan.pushed.has(shard))) return true;

    const isUnused = !declaredByShard.has(shard) && !scan.summaries.has(shard);
    if (isUnused) return false;

    // The scan checks only keys, so other items are always read. Equal summaries mean that the folders did not change.
    if (!isKeyShard(shard) || !scan.summaries.has(shard)) return true;

    const expected = (declaredByShard.get(shard) ?? []).map((item) => expectedRecord(owner, item));
    return scan.summaries.get(shard) !== summarize(expected);
  };
  const shards = new Set(allShards.filter(needsLoading));

  const ledger = await loadLedger(client.send, [...shards]);
  const records = ledger.records.filter((record) => record.owner === owner);
  const declared = [...shards].flatMap((shard) => declaredByShard.get(shard) ?? []);
  const selected = joinItems(desired, declared, records, named).filter(isSelected);

  const possiblyModified = selected.filter((item) => item.declared && item.record && scan.modified.has(shardOf(item)));
  const modified = await findModifiedKeys(
    client.send,
    possiblyModified.flatMap(({ record }) => record ?? []),
  );

  const isUpToDate = ({ name, declared, record }: ItemState): boolean => {
    if (!declared || record?.index === undefined || modified.has(name)) return false;
    return summarize([record]) === summarize([expectedRecord(owner, declared)]);
  };
  const items = selected.filter((item) => !isUpToDate(item));
  const pushed = selected.filter((item) => includesPushed && item.record?.beforePush !== undefined && isUpToDate(item));
  // An ignored key is never read: it may be another program's secret, or have a name that Consul now rejects.
  const lookups = items
    .filter((item) => item.declared ?? !reasonToRelease(desired, item))
    .map(({ kind, name, record }) => ({ kind, name, queryId: record?.queryId }));
  const live = await readItems(client.send, lookups);
  const collisions = findCollisions(desired.items, records, [...live.values()]);

  return {
    ledger,
    items: [
      ...items.map((item) => ({ ...item, live: live.get(idOf(item)), collision: collisions.get(idOf(item)) })),
      ...pushed.map((item) => ({ ...item, live: item.declared && { ...item.declared, index: item.record?.index } })),
    ],
    managed: [...records, ...[...declaredByShard].flatMap(([shard, verified]) => (shards.has(shard) ? [] : verified))],
  };
}

async function findModifiedKeys(send: Send, records: readonly LedgerRecord[]): Promise<Set<string>> {
  const checks = records
    .filter(({ index }) => index !== undefined)
    .map(({ name, index }) => ({ Verb: "check-index", Key: name, Index: index }) as const);
  const { failed } = await runReads(send, checks);
  return new Set(failed.map(({ Key }) => Key));
}

/** Pairs each item's declaration with its ledger record. An item may lack either, or both if it is only `named`. */
function joinItems(
  desired: DesiredState,
  declared: readonly DeclaredItem[],
  records: readonly LedgerRecord[],
  named: readonly ItemRef[],
): ItemState[] {
  const declaredById = indexById(declared);
  const recordsById = indexById(records);
  const namedInFolders = named.flatMap((item) => {
    // The path of a removed directory does not also name an unmanaged key.
    const isDirectory = records.some((record) => idOf(record).startsWith(`${idOf(item)}/`));
    if (isDirectory && !recordsById.has(idOf(item))) return [];

    const recorded = desired.folders.find(({ id }) => id === recordsById.get(idOf(item))?.folder);
    const folder = recorded ?? folderFor(desired.folders, item);
    return folder ? [{ ...item, folder: folder.id }] : [];
  });

  // For an item in several lists, the last list decides the folder.
  return [...indexById([...records, ...namedInFolders, ...declared])]
    .map(([id, { kind, name, folder }]) => ({
      kind,
      name,
      folder,
      declared: declaredById.get(id),
      record: recordsById.get(id),
    }))
    .sort(compareItems);
}
