// How Consul identifies, reads and writes nodes, services and checks. `contents` and a restore share it.

import { Json } from "./model";
import { agentCheckId } from "./registration";
import { getAll, Request, Send } from "../api/client";
import { fitsInPath } from "../api/paths";

export interface CatalogNode {
  readonly node: Json;
  readonly services: readonly Json[];
  readonly checks: readonly Json[];
}

/** Lists one check for each node that has an agent. */
export const agentChecksPath = `health/state/any?filter=${encodeURIComponent(`CheckID == "${agentCheckId}"`)}`;

/** Node names, service IDs and check IDs are case-insensitive. */
export function isSameId(a: unknown, b: unknown): boolean {
  return String(a).toLowerCase() === String(b).toLowerCase();
}

export async function readNodes(send: Send, names: readonly string[]): Promise<CatalogNode[]> {
  const distinct = [...new Set(names)];
  const byPath = await readByPath(send, distinct.filter(fitsInPath));

  const others = distinct.filter((name) => !fitsInPath(name));
  return others.length === 0 ? byPath : [...byPath, ...(await readByFilter(send, others))];
}

async function readByPath(send: Send, names: readonly string[]): Promise<CatalogNode[]> {
  const results = await getAll(
    send,
    names.map(encodeURIComponent).flatMap((name) => [`catalog/node/${name}`, `health/node/${name}`]),
  );

  return names.flatMap((name, i) => {
    const catalog = results[2 * i] as { Node: Json; Services: Record<string, Json> | null } | undefined;
    const checks = (results[2 * i + 1] ?? []) as Json[];

    // If no node has the name, Consul tries it as the prefix of a node ID, so "db" can return an unrelated node.
    if (!catalog || !isSameId(catalog.Node.Node, name)) return [];
    return [{ node: catalog.Node, services: Object.values(catalog.Services ?? {}), checks }];
  });
}

/** Only the UI's endpoint lists a node's services without a name in the path. It scans the whole catalog. */
async function readByFilter(send: Send, names: readonly string[]): Promise<CatalogNode[]> {
  const toPattern = (name: string): string => name.replace(/[^]/gu, (c) => `\\x{${c.codePointAt(0)?.toString(16)}}`);
  const filters = names.map((name) => `Node matches \`(?i)^${toPattern(name)}$\``);
  const results = await getAll<(Json & { Services: Json[]; Checks: Json[] })[]>(
    send,
    filters.map((filter) => `internal/ui/nodes?filter=${encodeURIComponent(filter)}`),
  );

  return results
    .flatMap((nodes = []) => nodes)
    .filter(({ PeerName }) => !PeerName)
    .map(({ Services, Checks, ...node }) => ({ node, services: Services, checks: Checks }));
}

/** Returns the fields of a registration that describe its node. */
export function toNodeFields({ Node, ID, Address, Meta: NodeMeta, TaggedAddresses, Locality }: Json): Json {
  return { Node, ID, Address, NodeMeta, TaggedAddresses, Locality };
}

export function register(body: Json): Request {
  return { method: "PUT", path: "catalog/register", body: JSON.stringify(body) };
}

export function deregister(body: Json): Request {
  return { method: "PUT", path: "catalog/deregister", body: JSON.stringify(body) };
}
