import { createHash } from "crypto";
import { decodeRecord, readRecords, recordTypes, SnapshotMeta } from "./archive";
import { acceptedClusterKey, ClusterIdentity } from "./cluster";
import { decode, toBytes, toMap, toText, ValueMap } from "./msgpack";

/** What a snapshot holds. It contains no secrets. */
export interface SnapshotSummary extends ClusterIdentity {
  readonly meta: SnapshotMeta;
  /** SHA-256 of the records. Identifies the snapshot under any name. */
  readonly digest: string;
  /** Empty if the catalog has no server. */
  readonly datacenter: string;
  /** The Consul version of each server in the catalog. */
  readonly serverVersions: readonly string[];
  readonly services: ReadonlySet<string>;
  /** The catalog's own nodes. */
  readonly nodes: Nodes;
  /** The same for the nodes that were imported from each peer. */
  readonly importedNodes: ReadonlyMap<string, Nodes>;
  readonly sessionIds: readonly string[];
  /** The kinds of its config entries, which the HTTP API cannot list. */
  readonly entryKinds: ReadonlySet<string>;
  readonly counts: SnapshotCounts;
  /** How many of the keys a session holds. */
  readonly lockedKeys: number;
}

/** By name in lower case. */
type Nodes = ReadonlyMap<string, NodeIdentity>;

interface NodeIdentity {
  readonly ID: string;
  readonly Address: string;
}

export type SnapshotCounts = Record<keyof typeof countedTypes | "services", number>;

const countedTypes = {
  keys: recordTypes.key,
  tokens: recordTypes.token,
  policies: recordTypes.policy,
  configEntries: recordTypes.configEntry,
  preparedQueries: recordTypes.preparedQuery,
  sessions: recordTypes.session,
  peerings: recordTypes.peering,
};

/**
 * Reads a whole snapshot and verifies its checksums.
 * @throws CorruptSnapshotError
 */
export async function summarizeSnapshot(file: string): Promise<SnapshotSummary> {
  let meta: SnapshotMeta = { Index: 0, Size: 0, Term: 0 };
  const identity = { clusterId: "", acceptedId: "", datacenter: "" };
  const hash = createHash("sha256");
  const countsByType = new Map<number, number>();
  const serverVersions: string[] = [];
  const [services, entryKinds] = [new Set<string>(), new Set<string>()];
  const nodes = new Map<string, NodeIdentity>();
  const importedNodes = new Map<string, Map<string, NodeIdentity>>();
  const sessionIds: string[] = [];
  let lockedKeys = 0;

  function addRegistration({ ID, Node, Address, Service, Datacenter, PeerName }: ValueMap): void {
    const [peer, nodeName] = [toText(PeerName), toText(Node).toLowerCase()];
    const node = { ID: toText(ID), Address: toText(Address) };
    if (peer !== "") {
      importedNodes.set(peer, (importedNodes.get(peer) ?? new Map<string, NodeIdentity>()).set(nodeName, node));
      return;
    }
    nodes.set(nodeName, node);

    const name = toText(toMap(Service).Service);
    if (name !== "") services.add(name);
    if (name !== "consul") return;
    serverVersions.push(toText(toMap(toMap(Service).Meta).version));
    identity.datacenter ||= toText(Datacenter);
  }

  for await (const record of readRecords(file, (found) => (meta = found))) {
    hash.update(record.bytes);
    countsByType.set(record.type, (countsByType.get(record.type) ?? 0) + 1);

    if (record.type === recordTypes.caConfig) {
      identity.clusterId = toText(decodeRecord(record).ClusterID);
    } else if (record.type === recordTypes.key) {
      const { Key, Value, Session } = decodeRecord(record);
      if (toText(Key) === acceptedClusterKey) identity.acceptedId = toText(Value);
      if (toText(Session) !== "") lockedKeys++;
    } else if (record.type === recordTypes.registration) {
      addRegistration(decodeRecord(record));
    } else if (record.type === recordTypes.session) {
      sessionIds.push(toText(decodeRecord(record).ID));
    } else if (record.type === recordTypes.configEntry) {
      // A string that holds two values: the kind, and a request with the entry.
      entryKinds.add(toText(decode(toBytes(decode(record.bytes.subarray(1))))));
    }
  }

  const typeCounts = Object.entries(countedTypes).map(([name, type]) => [name, countsByType.get(type) ?? 0]);
  const counts = { ...Object.fromEntries(typeCounts), services: services.size } as SnapshotCounts;
  const digest = hash.digest("hex");
  return {
    ...identity,
    meta,
    digest,
    serverVersions,
    services,
    nodes,
    importedNodes,
    sessionIds,
    entryKinds,
    counts,
    lockedKeys,
  };
}
