// Reads everything that a restore compares, except for keys. The same requests go to the cluster and to a throwaway
// Consul that has loaded the snapshot.

import { Json } from "../consul/kinds/model";
import { getAll, mergeConcurrentCalls, Send } from "../consul/api/client";
import { agentChecksPath, CatalogNode, readNodes } from "../consul/kinds/catalog";
import { readEntries } from "../consul/kinds/entries";
import { peersRecordKey } from "../peering/model";
import { SnapshotSummary } from "../snapshots/summary";
import { AclObject, readAclObjects } from "./acl-objects";
import { Addition, readAdditions } from "./records";

export interface ClusterObjects {
  /** Config entries, which include intentions. */
  readonly entries: readonly Json[];
  readonly queries: readonly Json[];
  /** The nodes that someone registered in the catalog, and that have no agent. */
  readonly externalNodes: readonly CatalogNode[];
  /** The nodes that a running program registers, or on which a session depends. */
  readonly activeNodes: readonly NodeListing[];
  /** Undefined if ACLs are disabled. Secret. */
  readonly acl: readonly AclObject[] | undefined;
  /** Whether consul:peers manages the cluster's exports. */
  readonly hasManagedPeers: boolean;
  readonly additions: readonly Addition[];
}

export interface NodeListing {
  readonly ID: string;
  readonly Node: string;
  readonly Address: string;
  readonly Meta: Readonly<Record<string, string>> | null;
}

export async function readObjects(send: Send, entryKinds: Iterable<string>): Promise<ClusterObjects> {
  const merged = mergeConcurrentCalls(send);
  const paths = ["catalog/nodes", agentChecksPath, "session/list", "query", `kv/${peersRecordKey}`];
  const [lists, entries, additions] = await Promise.all([
    getAll<Json[]>(merged, paths),
    readEntries(merged, entryKinds),
    readAdditions(merged),
  ]);
  const [nodes = [], checks = [], sessions = [], queries = [], peers] = lists;

  // Deregistering a node or its check would end the sessions on it.
  const inUse = new Set([...checks, ...sessions].map(({ Node }) => String(Node).toLowerCase()));
  const isActive = ({ Node, Meta }: NodeListing): boolean =>
    inUse.has(Node.toLowerCase()) || isRegisteredByProgram(Meta ?? {});

  const listed = nodes as unknown as NodeListing[];
  const externalNames = listed.filter((node) => !isActive(node)).map(({ Node }) => Node);
  return {
    entries,
    queries,
    externalNodes: await readNodes(send, externalNames),
    activeNodes: listed.filter(isActive),
    acl: await readAclObjects(send),
    hasManagedPeers: peers !== undefined,
    additions,
  };
}

/** Returns the kinds of config entries that a cluster can have during a restore. */
export function listEntryKinds(saved: SnapshotSummary, live: SnapshotSummary): Set<string> {
  return new Set([...saved.entryKinds, ...live.entryKinds, ...saved.legacyIntentions.map(({ Kind }) => String(Kind))]);
}

/** @param send reaches a Consul that has loaded the snapshot */
export async function readSnapshotObjects(send: Send, summary: SnapshotSummary): Promise<ClusterObjects> {
  const objects = await readObjects(send, summary.entryKinds);
  const legacySecrets = new Set(summary.legacyTokens.map(({ secretDigest }) => secretDigest));

  return {
    ...objects,
    entries: [...summary.legacyIntentions, ...objects.entries],
    acl: objects.acl?.map((object) => (legacySecrets.has(object.name) ? { ...object, isLegacy: true } : object)),
  };
}

/** An agent sets the first, also before the leader adds its check. consul-k8s sets the second on its node for pods. */
function isRegisteredByProgram(meta: Readonly<Record<string, string>>): boolean {
  return "consul-network-segment" in meta || meta["external-source"] === "kubernetes";
}
