// Reads config entries, and turns plan steps (one change each) into check-and-set requests in dependency order.

import { getAll, Request, Send } from "../../consul/client";
import { entryKinds } from "../fields";
import { ItemRef, Json, LiveItem, splitName } from "../model";
import { stripGenerated } from "../normalize";
import type { Step } from "../step";
import type { Store } from "./store";

export const entryStore: Store = {
  read: async (send, items) => {
    const entries = await getAll<Json>(send, items.map(entryPath));
    return entries.filter((entry) => entry !== undefined).map(toLiveItem);
  },
  writes: (steps) => {
    const sorted = steps.toSorted((a, b) => dependencyRank(a) - dependencyRank(b));
    const written = sorted.filter(({ declared }) => declared);
    const deleted = sorted.filter(({ declared }) => !declared).reverse();
    return [...written, ...deleted].map((step) => ({ steps: [step], request: toRequest(step) }));
  },
};

export async function listEntries(send: Send): Promise<LiveItem[]> {
  const lists = await getAll<Json[]>(
    send,
    entryKinds.map((kind) => `config/${kind}`),
  );
  return lists.flatMap((entries = []) => entries.map(toLiveItem));
}

function toLiveItem(value: Json): LiveItem {
  // The mesh entry has no name.
  const item = { kind: "entries", name: `${String(value.Kind)}/${String(value.Name ?? value.Kind)}`, value } as const;
  return { ...item, value: stripGenerated(item), index: Number(value.ModifyIndex) };
}

function entryPath({ name }: ItemRef): string {
  return `config/${splitName(name).map(encodeURIComponent).join("/")}`;
}

/** Each kind may depend on those before it. Kinds that are not listed come last. */
const dependencyOrder = [
  "proxy-defaults",
  "service-defaults",
  "service-resolver",
  "service-splitter",
  "service-router",
];

function dependencyRank({ name }: Step): number {
  const rank = dependencyOrder.indexOf(splitName(name)[0]);
  return rank === -1 ? dependencyOrder.length : rank;
}

function toRequest(step: Step): Request {
  const { declared, live } = step;
  const cas = `cas=${live?.index ?? 0}`;
  if (!declared) return { method: "DELETE", path: `${entryPath(step)}?${cas}` };
  return { method: "PUT", path: `config?${cas}`, body: JSON.stringify(declared.value) };
}
