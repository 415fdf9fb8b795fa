// Reads prepared queries, and turns plan steps (one change each) into requests. Files identify a query by name, and the
// API by ID.

import { getAll, Request, Send } from "../../consul/api/client";
import { buildQueryRequest, getQueryName } from "../../consul/kinds/queries";
import { idOf, Json, LiveItem, omit } from "../../consul/kinds/model";
import { stripGenerated } from "../../consul/kinds/normalize";
import type { Step } from "../step";
import type { Lookup, Store } from "./store";

export const queryStore: Store = {
  read: readQueries,
  writes: (steps) => steps.map((step) => ({ steps: [step], request: toRequest(step) })),
};

/** The API reads a single query only by its ID. If a query is new, or was renamed or recreated, all are listed. */
async function readQueries(send: Send, items: readonly Lookup[]): Promise<LiveItem[]> {
  const wanted = new Set(items.map(idOf));
  const isWanted = (query: LiveItem): boolean => wanted.has(idOf(query));

  const paths = items.flatMap(({ queryId }) => (queryId === undefined ? [] : [`query/${queryId}`]));
  const found = paths.length === items.length ? (await getQueries(send, paths)).filter(isWanted) : [];
  return found.length === items.length ? found : (await listQueries(send)).filter(isWanted);
}

export function listQueries(send: Send): Promise<LiveItem[]> {
  return getQueries(send, ["query"]);
}

async function getQueries(send: Send, paths: readonly string[]): Promise<LiveItem[]> {
  const lists = await getAll<Json[]>(send, paths);
  return lists.flatMap((queries = []) => queries.map(toLiveItem));
}

function toLiveItem(query: Json): LiveItem {
  const queryId = String(query.ID);
  const value = stripGenerated({ kind: "queries", name: queryId, value: omit(query, "ID") });
  return { kind: "queries", name: getQueryName(query), value, queryId, session: value.Session as string | undefined };
}

function toRequest({ name, declared, live }: Step): Request {
  // `pull` leaves the token out of the file, and an update must not remove it.
  const Token = (live?.value as Json | undefined)?.Token;
  return buildQueryRequest(live?.queryId, declared && { Token, ...(declared.value as Json), Name: name });
}
