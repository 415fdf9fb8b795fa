// The operation lock's key, as Consul's transactions treat it. It is in a file, so that it outlives the update.
import { existsSync, readFileSync, writeFileSync } from "fs";

interface Entry {
  readonly Key: string;
  readonly Value: string;
  readonly ModifyIndex: number;
}

interface Store {
  readonly writes: number;
  readonly entry?: Entry | undefined;
}

export const getLockFile = (regionFile = process.env.REGION_FILE): string => `${regionFile}.lock.json`;

export function readLockStore(file = getLockFile()): Store {
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Store) : { writes: 0 };
}

/** @returns what request.sh prints */
export function transact(body: string): string {
  const [{ KV }] = JSON.parse(body) as [{ KV: Entry & { Verb: string; Index?: number } }];
  const respond = (entry?: Entry) => `${JSON.stringify({ Results: entry ? [{ KV: entry }] : null })} 200`;

  const stored = readLockStore();
  if (KV.Verb === "get-tree") return respond(stored.entry);
  if (KV.Index !== (stored.entry?.ModifyIndex ?? 0)) return '{"Errors":[{"What":"index is stale"}]} 409';

  const writes = stored.writes + 1;
  const entry = KV.Verb === "cas" ? { Key: KV.Key, Value: KV.Value, ModifyIndex: writes } : undefined;
  writeFileSync(getLockFile(), JSON.stringify({ writes, entry }));
  return respond(entry);
}
