// Applies consul:peers to a cluster: its exports, its failover query, and the removal of peerings. No request goes to a
// peer, so this works while a peer is down. `peer connect` creates the peerings.

import { isDeepStrictEqual } from "util";
import { retryTransient } from "../consul/api/retry";
import { Host, runOnHost, Transport } from "../transport/transport";
import { getAll, parseResponse, Request, Send } from "../consul/api/client";
import { Exports, ExportsEntry, mergeExports } from "./exports";
import { exportsEntryName, failoverQueryName, isManaged, Peer, Peering, peersRecordKey } from "./model";

interface PreparedQuery {
  readonly ID: string;
  readonly Name: string;
}

interface Change {
  readonly description: string;
  readonly request: Request;
}

/** Undefined if consul:peers is not set. An empty list still has the failover query, whose names may be in use. */
type PeersSetting = readonly Peer[] | undefined;

/** @returns the setting of the last sync. After an interrupted sync, it also has the peers of the sync before */
export async function readSyncedPeers(send: Send): Promise<PeersSetting> {
  const [peers] = await getAll<Peer[]>(send, [`kv/${peersRecordKey}?raw`]);
  return peers;
}

/** A cheap test for stacks without the setting. Unlike a Consul client, it needs nothing but curl on the server. */
export async function mayHaveSyncedPeers(transport: Pick<Transport, "run">, server: Host): Promise<boolean> {
  const result = await runOnHost(transport, server, [{ script: "peering/has-key.sh", args: [peersRecordKey] }]);
  return !("output" in result) || result.output.trim() !== "";
}

/**
 * Can be repeated and interrupted at any point.
 * @returns what was changed, one line each
 */
export function syncPeers(send: Send, setting: PeersSetting): Promise<string[]> {
  const peers = setting?.map(({ name, exportedServices, failover }) => ({ name, exportedServices, failover }));
  return retryTransient(() => syncOnce(send, peers));
}

async function syncOnce(send: Send, peers: PeersSetting): Promise<string[]> {
  const recorded = await readSyncedPeers(send);
  if (!recorded && !peers) return [];

  const live = await getAll(send, ["peerings", `config/${exportsEntryName}`, "query"]);
  const [peerings = [], entry, queries = []] = live as [Peering[]?, ExportsEntry?, PreparedQuery[]?];
  const changes = [
    ...planRemovals(peerings, peers ?? []),
    ...planExports(entry, recorded ?? [], peers ?? []),
    ...planQuery(queries, recorded !== undefined, peers),
  ];

  const apply = async (requests: readonly Request[]): Promise<unknown> => (await send(requests)).map(parseResponse);
  const added = (peers ?? []).filter((peer) => !recorded?.some((other) => isDeepStrictEqual(peer, other)));
  const oldAndNew = [...(recorded ?? []), ...added];

  // Record first: if this is interrupted and the settings are reverted, the next sync still knows what to remove.
  if (!isDeepStrictEqual(oldAndNew, recorded)) await apply([buildRecordRequest(oldAndNew)]);
  await apply(changes.map(({ request }) => request));
  if (!isDeepStrictEqual(oldAndNew, peers)) await apply([buildRecordRequest(peers)]);

  return changes.map(({ description }) => description);
}

function buildRecordRequest(peers: PeersSetting): Request {
  const path = `kv/${peersRecordKey}`;
  return peers ? { method: "PUT", path, body: JSON.stringify(peers) } : { method: "DELETE", path };
}

function planRemovals(peerings: readonly Peering[], peers: readonly Peer[]): Change[] {
  const undeclared = peerings.filter(
    (peering) => isManaged(peering) && !peers.some(({ name }) => name === peering.Name),
  );

  return undeclared.map(({ Name, State }) => {
    const isPeerNotified = State === "ACTIVE" || State === "TERMINATED";
    const warning = isPeerNotified
      ? ""
      : `. ${Name} is disconnected, so it serves the instances that it imported until its own entry is removed too`;
    return {
      description: `removed the peering with ${Name}${warning}`,
      request: { method: "DELETE", path: `peering/${Name}` },
    };
  });
}

function planExports(live: ExportsEntry | undefined, previous: Exports, desired: Exports): Change[] {
  const entry = mergeExports(live, previous, desired);
  if (isDeepStrictEqual(entry, live)) return [];

  const cas = `cas=${live?.ModifyIndex ?? 0}`;
  const request: Request = entry
    ? { method: "PUT", path: `config?${cas}`, body: JSON.stringify(entry) }
    : { method: "DELETE", path: `config/${exportsEntryName}?${cas}` };
  return [{ description: "updated the exported services", request }];
}

/** @param isOwn whether an earlier sync has claimed the query's name */
function planQuery(queries: readonly PreparedQuery[], isOwn: boolean, peers: PeersSetting): Change[] {
  const live = queries.find(({ Name }) => Name.toLowerCase() === failoverQueryName);
  const subject = `the prepared query "${failoverQueryName}"`;

  if (live && !isOwn) {
    throw new Error(`${subject} (ID ${live.ID}) exists, and consul:peers needs its name. Rename or delete it`);
  }
  if (!peers) {
    return live ? [{ description: `removed ${subject}`, request: { method: "DELETE", path: `query/${live.ID}` } }] : [];
  }

  const targets = peers.filter(({ failover }) => failover).map(({ name }) => ({ Peer: name }));
  const query = {
    Name: failoverQueryName,
    Template: { Type: "name_prefix_match" },
    // Without a token of its own, the query shows callers only what their token may read.
    Service: { Service: "${name.suffix}", OnlyPassing: true, Failover: { Targets: targets } },
  };
  if (containsFields(live, query)) return [];

  const body = JSON.stringify(query);
  const request: Request = live
    ? { method: "PUT", path: `query/${live.ID}`, body }
    : { method: "POST", path: "query", body };
  return [{ description: `updated ${subject}`, request }];
}

/** Ignores the fields that only `live` has, because Consul adds defaults that differ between versions. */
function containsFields(live: unknown, desired: unknown): boolean {
  if (typeof desired !== "object" || desired === null) return live === desired;

  // Consul returns an empty list as null.
  const fields = (live ?? []) as Record<string, unknown>;
  if (Array.isArray(desired) && desired.length !== fields.length) return false;

  return Object.entries(desired).every(([key, value]) => containsFields(fields[key], value));
}
