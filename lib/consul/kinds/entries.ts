// How Consul names, orders and writes config entries. `contents` and a restore share it.

import { Json, splitName } from "./model";
import { getAll, Request, Response, Send } from "../api/client";

/** Each kind may depend on those before it. Kinds that are not listed come last. */
const dependencyOrder = [
  "proxy-defaults",
  "service-defaults",
  "service-resolver",
  "service-splitter",
  "service-router",
];

/** Returns `kind/name`. The mesh entry has no name of its own. */
export function getEntryName({ Kind, Name }: Json): string {
  return `${String(Kind)}/${String(Name ?? Kind)}`;
}

export function getEntryPath(name: string): string {
  return `config/${splitName(name).map(encodeURIComponent).join("/")}`;
}

/** Leaves out bound-api-gateway, which Consul derives from gateways and routes, and lets nobody else write. */
export async function readEntries(send: Send, kinds: Iterable<string>): Promise<Json[]> {
  const writable = [...kinds].filter((kind) => kind !== "bound-api-gateway");
  const paths = writable.map((kind) => `config/${encodeURIComponent(kind)}`);
  return (await getAll<Json[]>(send, paths)).flatMap((entries = []) => entries);
}

/**
 * @param entry undefined deletes it
 * @param index the ModifyIndex that it must still have, or 0 if it must not exist
 */
export function buildEntryRequest(name: string, entry: Json | undefined, index?: number): Request {
  const query = index === undefined ? "" : `?cas=${index}`;
  if (entry === undefined) return { method: "DELETE", path: `${getEntryPath(name)}${query}` };
  return { method: "PUT", path: `config${query}`, body: JSON.stringify(entry) };
}

/** Puts each write after those that it may depend on, and then the deletions in the opposite order. */
export function sortEntryWrites<T extends { readonly name: string }>(
  writes: readonly T[],
  isDeletion: (write: T) => boolean,
): T[] {
  const sorted = writes.toSorted((a, b) => getRank(a.name) - getRank(b.name));
  return [...sorted.filter((write) => !isDeletion(write)), ...sorted.filter(isDeletion).reverse()];
}

function getRank(name: string): number {
  const rank = dependencyOrder.indexOf(splitName(name)[0]);
  return rank === -1 ? dependencyOrder.length : rank;
}

/** Whether writing or deleting another entry may fix a rejection. */
export function isEntryConflict({ text }: Response): boolean {
  return /discovery chain|has protocol|does not have a subset|circular|jwt.provider/i.test(text);
}
