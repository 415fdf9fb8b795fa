// Reads config entries, and turns plan steps (one change each) into check-and-set requests in dependency order.

import { getAll, Request, Send } from "../../consul/api/client";
import {
  buildEntryRequest,
  getEntryName,
  getEntryPath,
  readEntries,
  sortEntryWrites,
} from "../../consul/kinds/entries";
import { entryKinds } from "../../consul/kinds/fields";
import { Json, LiveItem } from "../../consul/kinds/model";
import { stripGenerated } from "../../consul/kinds/normalize";
import type { Step } from "../step";
import type { Store } from "./store";

export const entryStore: Store = {
  read: async (send, items) => {
    const entries = await getAll<Json>(
      send,
      items.map(({ name }) => getEntryPath(name)),
    );
    return entries.filter((entry) => entry !== undefined).map(toLiveItem);
  },
  writes: (steps) =>
    sortEntryWrites(steps, ({ declared }) => !declared).map((step) => ({ steps: [step], request: toRequest(step) })),
};

export async function listEntries(send: Send): Promise<LiveItem[]> {
  return (await readEntries(send, entryKinds)).map(toLiveItem);
}

function toLiveItem(value: Json): LiveItem {
  const item = { kind: "entries", name: getEntryName(value), value } as const;
  return { ...item, value: stripGenerated(item), index: Number(value.ModifyIndex) };
}

function toRequest({ name, declared, live }: Step): Request {
  return buildEntryRequest(name, declared?.value as Json | undefined, live?.index ?? 0);
}
