// How Consul names and writes prepared queries. `contents` and a restore share it.

import { Json } from "./model";
import { Request } from "../api/client";

export function isTemplate(query: Json): boolean {
  return Boolean((query.Template as Json | null | undefined)?.Type);
}

/** A template without a name is the catch-all query. Any other query without a name is known by its ID. */
export function getQueryName(query: Json): string {
  return String(query.Name !== "" || isTemplate(query) ? query.Name : query.ID);
}

export function formatQueryName(query: Json): string {
  return getQueryName(query) || "(catch-all)";
}

/**
 * @param id undefined creates the query
 * @param query undefined deletes it
 */
export function buildQueryRequest(id: string | undefined, query: Json | undefined): Request {
  const path = id === undefined ? "query" : `query/${id}`;
  if (query === undefined) return { method: "DELETE", path };
  return { method: id === undefined ? "POST" : "PUT", path, body: JSON.stringify(query) };
}
