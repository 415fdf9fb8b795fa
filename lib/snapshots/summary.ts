import { Json } from "../consul/kinds/model";
import { decodeRecord, readField, readRecords, recordTypes, SnapshotMeta, StateRecord } from "./archive";
import { acceptedClusterKey, ClusterIdentity } from "./cluster";
import { canMatch, LegacyToken, toIntentionEntries, toLegacyToken } from "./legacy";
import { decode, toBytes, toList, toMap, toText, ValueMap } from "./msgpack";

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
  /** The keys that a session holds. */
  readonly heldKeys: ReadonlySet<string>;
  /** The keys with which Terraform describes its locks. */
  readonly lockInfoKeys: ReadonlySet<string>;
  /** The links of each token and role, by its ID. The HTTP API hides those to deleted objects. */
  readonly aclLinks: ReadonlyMap<string, readonly StoredLink[]>;
  readonly legacyTokens: readonly LegacyToken[];
  /** The intentions of Consul 1.8 or older, as config entries. */
  readonly legacyIntentions: readonly Json[];
  /** Describes the records that this program cannot interpret. */
  readonly unsupported: readonly string[];
}

interface StoredLink {
  readonly kind: "policy" | "role";
  readonly id: string;
  /** As it was when the link was written. */
  readonly name: string;
}

/** Up to this type, a record is either restored or describes the running cluster. */
const lastKnownType = 41;

/** Since Consul 2.1. The leader writes this record by itself, so it describes the running cluster too. */
const featureGatesType = 45;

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
  let archive = { meta: { Index: 0, Size: 0, Term: 0 }, digest: "" };
  const identity = { clusterId: "", acceptedId: "", datacenter: "" };
  const countsByType = new Map<number, number>();
  const serverVersions: string[] = [];
  const [services, entryKinds] = [new Set<string>(), new Set<string>()];
  const nodes = new Map<string, NodeIdentity>();
  const importedNodes = new Map<string, Map<string, NodeIdentity>>();
  const sessionIds: string[] = [];
  const [heldKeys, lockInfoKeys] = [new Set<string>(), new Set<string>()];
  const aclLinks = new Map<string, StoredLink[]>();
  const legacyTokens: LegacyToken[] = [];
  const intentions: ValueMap[] = [];

  function addKey(record: StateRecord): void {
    const key = readField(record, "Key").toString();
    if (key === acceptedClusterKey) identity.acceptedId = readField(record, "Value").toString();
    if (key.endsWith("/.lockinfo")) lockInfoKeys.add(key);
    if (readField(record, "Session").length > 0) heldKeys.add(key);
  }

  function addToken(token: ValueMap): void {
    const legacy = toLegacyToken(token);
    if (legacy) legacyTokens.push(legacy);
    else aclLinks.set(toText(token.AccessorID), listStoredLinks(token));
  }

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

  function addRecord(record: StateRecord): void {
    countsByType.set(record.type, (countsByType.get(record.type) ?? 0) + 1);

    if (record.type === recordTypes.caConfig) {
      identity.clusterId = toText(decodeRecord(record).ClusterID);
    } else if (record.type === recordTypes.key) {
      addKey(record);
    } else if (record.type === recordTypes.token || record.type === recordTypes.legacyAcl) {
      addToken(decodeRecord(record));
    } else if (record.type === recordTypes.role) {
      aclLinks.set(readField(record, "ID").toString(), listStoredLinks(decodeRecord(record)));
    } else if (record.type === recordTypes.legacyIntention) {
      intentions.push(decodeRecord(record));
    } else if (record.type === recordTypes.registration) {
      addRegistration(decodeRecord(record));
    } else if (record.type === recordTypes.session) {
      sessionIds.push(toText(decodeRecord(record).ID));
    } else if (record.type === recordTypes.configEntry) {
      // A string that holds two values: the kind, and a request with the entry.
      entryKinds.add(toText(decode(toBytes(decode(record.bytes.subarray(1))))));
    }
  }

  for await (const records of readRecords(file, (meta, digest) => (archive = { meta, digest }))) {
    records.forEach(addRecord);
  }

  const typeCounts = Object.entries(countedTypes).map(([name, type]) => [name, countsByType.get(type) ?? 0]);
  const counts = { ...Object.fromEntries(typeCounts), services: services.size } as SnapshotCounts;
  return {
    ...identity,
    ...archive,
    serverVersions,
    services,
    nodes,
    importedNodes,
    sessionIds,
    entryKinds,
    counts,
    heldKeys,
    lockInfoKeys,
    aclLinks,
    legacyTokens,
    legacyIntentions: toIntentionEntries(intentions),
    unsupported: describeUnsupported(countsByType, intentions),
  };
}

function listStoredLinks({ Policies, Roles }: ValueMap): StoredLink[] {
  return (["policy", "role"] as const).flatMap((kind) => {
    const links = toList(kind === "policy" ? Policies : Roles).map(toMap);
    return links.map(({ ID, Name }) => ({ kind, id: toText(ID), name: toText(Name) }));
  });
}

function describeUnsupported(countsByType: ReadonlyMap<number, number>, intentions: readonly ValueMap[]): string[] {
  const types = [...countsByType]
    .filter(([type]) => type > lastKnownType && type !== featureGatesType)
    .map(([type, count]) => `type ${type} (${count})`);
  const count = intentions.filter((intention) => !canMatch(intention)).length;
  return count > 0 ? [...types, `intentions in other namespaces (${count})`] : types;
}
