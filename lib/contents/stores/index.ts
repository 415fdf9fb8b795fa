// Reads items through the store, or API adapter, of their kind. An object is any item but a key.

import { mergeConcurrentCalls, Send } from "../../consul/api/client";
import { indexById, Kind, LiveItem } from "../../consul/kinds/model";
import { entryStore, listEntries } from "./entries";
import { keyStore } from "./keys";
import { listQueries, queryStore } from "./queries";
import { listServices, serviceStore } from "./services";
import type { Lookup, Store } from "./store";

export const stores: Readonly<Record<Kind, Store>> = {
  keys: keyStore,
  entries: entryStore,
  queries: queryStore,
  services: serviceStore,
};

/** Reads items of any kind. Returns those that exist, by ID. */
export async function readItems(send: Send, items: readonly Lookup[]): Promise<Map<string, LiveItem>> {
  const merged = mergeConcurrentCalls(send);
  const reads = [...Map.groupBy(items, ({ kind }) => kind)].map(([kind, group]) => stores[kind].read(merged, group));
  return indexById((await Promise.all(reads)).flat());
}

/** Lists everything of the given kinds, except keys. */
export async function listObjects(send: Send, kinds: readonly Kind[]): Promise<LiveItem[]> {
  const list = { entries: listEntries, queries: listQueries, services: listServices };
  const merged = mergeConcurrentCalls(send);
  const reads = kinds.flatMap((kind) => (kind === "keys" ? [] : [list[kind](merged)]));
  return (await Promise.all(reads)).flat();
}
