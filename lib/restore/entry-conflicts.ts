// Consul validates each config entry against the others, and has no transaction for them. If it rejects every order of
// the writes, they have to pass through a state that is neither the cluster's nor the snapshot's.

import { canonicalJson, isObject, Json } from "../consul/kinds/model";
import { Request } from "../consul/api/client";
import { buildEntryRequest, getEntryName, sortEntryWrites } from "../consul/kinds/entries";
import { pairByName } from "./change";
import { getEntryId, toWritable } from "./entry-changes";

export interface EntryPair {
  readonly id: string;
  readonly name: string;
  readonly kind: string;
  readonly saved: Json | undefined;
  readonly live: Json | undefined;
}

const routingKinds = ["service-resolver", "service-splitter", "service-router", "ingress-gateway"];

export function pairEntries(savedEntries: readonly Json[], liveEntries: readonly Json[]): EntryPair[] {
  return pairByName(savedEntries, liveEntries, getEntryId).map(({ name: id, saved, live }) => {
    const entry = saved ?? live ?? {};
    return { id, name: getEntryName(entry), kind: String(entry.Kind), saved, live };
  });
}

/** Whether a resolver lacks subsets that the snapshot's other entries may refer to. */
export function lacksSubsets({ saved, live }: EntryPair): boolean {
  return Object.keys(getSubsets(saved)).some((name) => !Object.hasOwn(getSubsets(live), name));
}

/** Gives a resolver the subsets of both states. That changes no traffic, and lets the other entries move. */
export function addSubsets(pair: EntryPair): Request {
  const { name, live } = pair;
  return buildEntryRequest(
    name,
    { ...toWritable(live ?? {}), ...toPlainResolver(pair) },
    Number(live?.ModifyIndex ?? 0),
  );
}

/**
 * Returns the routing entries that can block a change of a protocol or a redirect. All services that a route connects
 * must have the same protocol, so the first of them cannot change while the route exists.
 */
export function findBlockingEntries(changed: readonly EntryPair[], all: readonly EntryPair[]): EntryPair[] {
  const getRouting = (entry: Json = {}) =>
    canonicalJson([entry.Protocol, (entry.Config as Json | null | undefined)?.protocol, entry.Redirect]);
  const causes = changed.filter(({ saved, live }) => getRouting(saved) !== getRouting(live));

  const routes = all.filter(({ kind }) => routingKinds.includes(kind));
  if (causes.some(({ kind }) => kind === "proxy-defaults")) return routes;

  const servicesByRoute = new Map(routes.map((route) => [route, listServices([route.saved, route.live])]));
  const blocking = new Set<EntryPair>();
  // The loop also visits the services that it adds.
  const services = new Set(causes.map(({ saved, live }) => String((saved ?? live)?.Name).toLowerCase()));
  for (const service of services) {
    for (const [route, connected] of servicesByRoute) {
      if (!connected.includes(service)) continue;

      blocking.add(route);
      for (const other of connected) services.add(other);
    }
  }
  return [...blocking];
}

/** Takes routing entries out of effect, and writes the snapshot's in the same batch. Intentions stay in effect. */
export function rewriteDetached(blocking: readonly EntryPair[], blocked: readonly EntryPair[]): Request[] {
  const detach = sortEntryWrites(blocking, () => true).map((pair) =>
    buildEntryRequest(pair.name, pair.kind === "service-resolver" ? toPlainResolver(pair) : undefined),
  );

  const rewritten = new Set([...blocking, ...blocked.filter(({ kind }) => kind.endsWith("-defaults"))]);
  // Deleting defaults changes a protocol too, so it must precede the routes.
  const rewrite = sortEntryWrites([...rewritten], ({ kind, saved }) => !saved && routingKinds.includes(kind));
  // A splitter can hide an invalid resolver, and can then be deleted only after that resolver has been detached.
  return [
    ...detach,
    ...detach,
    ...rewrite.map(({ name, saved }) => buildEntryRequest(name, saved && toWritable(saved))),
  ];
}

/**
 * Writes detached entries as the cluster had them, with the protocols that they need.
 * @param written the other entries that the restore has changed
 */
export function putBack(detached: readonly EntryPair[], written: readonly EntryPair[]): Request[] {
  const reverse = (pair: EntryPair): EntryPair => ({ ...pair, saved: pair.live, live: pair.saved });
  const needed = written.filter((pair) => findBlockingEntries([pair], detached).length > 0);
  return rewriteDetached(detached.map(reverse), needed.map(reverse));
}

function toPlainResolver({ saved, live }: EntryPair): Json {
  const Subsets = { ...getSubsets(saved), ...getSubsets(live) };
  return { Kind: "service-resolver", Name: (live ?? saved)?.Name, DefaultSubset: live?.DefaultSubset, Subsets };
}

function getSubsets(resolver: Json | undefined): Json {
  return (resolver?.Subsets ?? {}) as Json;
}

/** Returns the services that entries name, in lower case. */
function listServices(value: unknown): string[] {
  if (Array.isArray(value)) return value.flatMap(listServices);
  if (!isObject(value)) return [];

  return Object.entries(value).flatMap(([field, child]) => {
    if (field === "Match" || field === "Meta") return [];

    const isName = typeof child === "string" && child !== "" && ["Name", "Service"].includes(field);
    return isName ? [child.toLowerCase()] : listServices(child);
  });
}
