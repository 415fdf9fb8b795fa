import { getAll, Request, Send } from "../../consul-client";
import { Json, LiveItem, omit } from "../model";
import { stripGenerated } from "../normalize";
import type { Step } from "../step";
import type { Store } from "./store";

export const queryStore: Store = {
  // The API reads a single query only by its generated ID.
  read: async (send, names) => {
    const wanted = new Set(names.map((name) => name.toLowerCase()));
    return (await listQueries(send)).filter(({ name }) => wanted.has(name.toLowerCase()));
  },
  writes: (steps) => steps.map((step) => ({ steps: [step], request: toRequest(step) })),
};

/** A template without a name is the catch-all query. Any other query without a name is listed under its ID. */
export async function listQueries(send: Send): Promise<LiveItem[]> {
  const [queries = []] = await getAll<Json[]>(send, ["query"]);

  return queries.map((query) => {
    const queryId = String(query.ID);
    const value = stripGenerated({ kind: "queries", name: queryId, value: omit(query, "ID") });
    const name = query.Name !== "" || isTemplate(value) ? String(query.Name) : queryId;
    return { kind: "queries", name, value, queryId, session: value.Session as string | undefined };
  });
}

export function isTemplate(query: Json): boolean {
  return Boolean((query.Template as Json | null | undefined)?.Type);
}

function toRequest({ name, declared, live }: Step): Request {
  const path = live?.queryId === undefined ? "query" : `query/${live.queryId}`;
  if (!declared) return { method: "DELETE", path };

  // `pull` leaves the token out of the file, and an update must not remove it.
  const Token = (live?.value as Json | undefined)?.Token;
  return {
    method: live ? "PUT" : "POST",
    path,
    body: JSON.stringify({ Token, ...(declared.value as Json), Name: name }),
  };
}
