// Reads and writes the ledger, the ownership record stored in Consul KV. It says which stack manages which item, and
// has digests of what that stack last wrote.

import { hash } from "crypto";
import { chunk } from "../util/collections";
import { ConsulClient, ConsulError, Send } from "../consul/api/client";
import { bytesOf, compareItems, digestOf, idOf, ItemRef } from "../consul/kinds/model";
import {
  getKeys,
  Operation,
  packOperations,
  parseResults,
  transaction,
  transactionLimits,
  transactionsPerBatch,
} from "./transactions";

// The ledger is stored in Consul so that all stacks and commands share it, and a snapshot restores it with the data.
//
// It is split into shards by a hash of the item's ID. A shard is tab-separated text, which scan.sh can read with awk:
//   OWNER  summary  DIGEST                   one line per owner
//   OWNER  INDEX    "NAME"  {OTHER FIELDS}   one line per record

export const ledgerRoot = "consul-contents/";
const shardPrefix = `${ledgerRoot}v2/`;

// Objects are compared on every run. They have their own shards so that this does not load the records of keys.
const keyShards = 256;
const objectShards = 16;
/** The numbers of all shards, for loading the whole ledger. Each shard is one KV key. */
export const allShards = Array.from({ length: keyShards + objectShards }, (_, shard) => shard);

/** States that one stack, the `owner`, manages one item. */
export interface LedgerRecord extends ItemRef {
  readonly owner: string;
  readonly folder: string;
  /** The file, if it differs from the path of the item, so that .consulignore can name it after it is gone. */
  readonly file?: string | undefined;
  /** The `valueDigest` of what was last written or adopted. */
  readonly declared?: string | undefined;
  /** The `liveDigest` of what Consul then returned. */
  readonly stored?: string | undefined;
  /** The key's ModifyIndex at that time. */
  readonly index?: number | undefined;
  /** The `fingerprint` of a write that was started and may or may not have succeeded. */
  readonly pending?: string | undefined;
  /** The value contains a Pulumi secret, and stays masked after it leaves the configuration. */
  readonly secret?: true | undefined;
  /** The fields into which a secret was ever inserted. Only those stay masked. Without it, the whole value does. */
  readonly secretFields?: readonly string[] | undefined;
  /** Set by `push` until an update has the same file: `declared` as of the last update, or empty if it had no file. */
  readonly beforePush?: string | undefined;
  /** The item has moved to a stack that has not been deployed since. That stack may overwrite it. */
  readonly moved?: true | undefined;
  readonly nodeChecks?: readonly string[] | undefined;
  /** A prepared query's ID, with which it is read without listing all queries. */
  readonly queryId?: string | undefined;
}

/** The loaded part of the ledger. */
export interface Ledger {
  readonly records: readonly LedgerRecord[];
  /** The ModifyIndex of each loaded shard that exists. */
  readonly indexes: ReadonlyMap<number, number | undefined>;
}

/** Identifies a stack in the ledger. @param cluster the name of a ConsulCluster component */
export function ownerOf(project: string, stack: string, cluster = "consul"): string {
  return [project, stack, ...(cluster === "consul" ? [] : [cluster])].map(encodeURIComponent).join("/");
}

export function shardOf(item: ItemRef): number {
  const number = parseInt(hash("sha256", idOf(item)).slice(0, 4), 16);
  return item.kind === "keys" ? number % keyShards : keyShards + (number % objectShards);
}

/** The key that holds an item's records. */
export function shardKeyOf(item: ItemRef): string {
  return `${shardPrefix}${shardOf(item)}`;
}

export function isKeyShard(shard: number): boolean {
  return shard < keyShards;
}

/** The digest of one owner's records in a shard. It can be predicted from the folders if nothing is left to do. */
export function summarize(records: readonly LedgerRecord[]): string {
  const sorted = records.toSorted(compareItems);
  return digestOf(
    sorted.map(({ name, folder, declared, pending, secret, moved, secretFields }) => [
      name,
      folder,
      declared,
      pending,
      secret,
      moved,
      ...(secret && secretFields ? [true] : []),
    ]),
  );
}

export function encodeShard(records: readonly LedgerRecord[]): string {
  const lines = [...Map.groupBy(records, ({ owner }) => owner)].flatMap(([owner, owned]) => [
    `${owner}\tsummary\t${summarize(owned)}\n`,
    ...owned.toSorted(compareItems).map(encodeRecord),
  ]);
  return lines.join("");
}

function encodeRecord({ owner, index = 0, name, ...fields }: LedgerRecord): string {
  return `${owner}\t${index}\t${JSON.stringify(name)}\t${JSON.stringify(fields)}\n`;
}

export function decodeShard(text: string): LedgerRecord[] {
  return text.split("\n").flatMap((line) => {
    const [owner = "", index, name = "", fields = ""] = line.split("\t");
    if (line === "" || index === "summary") return [];

    const record = { ...(JSON.parse(fields) as LedgerRecord), owner, name: JSON.parse(name) as string };
    return [index === "0" ? record : { ...record, index: Number(index) }];
  });
}

const shardNumber = (key: string): number => Number(key.slice(shardPrefix.length));

export async function loadLedger(send: Send, shards: readonly number[]): Promise<Ledger> {
  const keys = await getKeys(
    send,
    shards.map((shard) => `${shardPrefix}${shard}`),
  );

  const records = keys.flatMap(({ name, value }) => {
    try {
      return decodeShard(bytesOf(value).toString());
    } catch (cause) {
      throw new Error(`the ledger key ${name} is corrupt. Delete it in Consul; the next sync rebuilds it`, { cause });
    }
  });
  return { records, indexes: new Map(keys.map(({ name, index }) => [shardNumber(name), index])) };
}

/**
 * Replaces the loaded records, writing only the shards that change.
 * @throws a transient error if another run was first
 */
export async function saveLedger(send: Send, ledger: Ledger, records: readonly LedgerRecord[]): Promise<Ledger> {
  const before = Map.groupBy(ledger.records, shardOf);
  const after = Map.groupBy(records, shardOf);

  const operations = allShards.flatMap((shard): Operation[] => {
    const text = encodeShard(after.get(shard) ?? []);
    if (text === encodeShard(before.get(shard) ?? [])) return [];

    const target = { Key: `${shardPrefix}${shard}`, Index: ledger.indexes.get(shard) ?? 0 };
    if (text === "") return [{ Verb: "delete-cas", ...target }];
    return [{ Verb: "cas", ...target, Value: Buffer.from(text).toString("base64") }];
  });

  const indexes = new Map(ledger.indexes);
  for (const { Key } of operations) indexes.delete(shardNumber(Key));
  for (const batch of chunk(packOperations([operations]), transactionsPerBatch)) {
    const responses = await send(batch.map(transaction));
    for (const { name, index } of responses.flatMap(parseResults)) indexes.set(shardNumber(name), index);
  }
  return { records, indexes };
}

export interface Scan {
  readonly summaries: Map<number, string>;
  /** Shards in which a recorded key was modified or deleted. */
  readonly modified: Set<number>;
  /** Shards in which a record has `beforePush`. */
  readonly pushed: Set<number>;
}

/** Checks all of an owner's keys in one remote command. */
export async function scanLedger(client: ConsulClient, owner: string): Promise<Scan> {
  const args = [shardPrefix, owner, transactionLimits.operations];
  const output = await client.runScript("contents/scan.sh", args.map(String));

  const scan: Scan = { summaries: new Map(), modified: new Set(), pushed: new Set() };
  for (const line of output.split("\n")) {
    const [type, number, ...words] = line.split(" ");
    const text = words.join(" ");
    if (type === "summary") scan.summaries.set(Number(number), text);
    if (type === "check" && text !== "200") scan.modified.add(Number(number));
    if (type === "pushed") scan.pushed.add(Number(number));
    if (type === "error") {
      throw new ConsulError({ request: { method: "GET", path: `kv/${shardPrefix}` }, status: Number(number), text });
    }
  }
  return scan;
}
