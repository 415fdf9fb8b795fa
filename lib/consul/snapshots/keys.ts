// Reads the keys of a snapshot from the file. The HTTP API of a throwaway Consul cannot do that faithfully: it replaces
// the bytes of a name that is not UTF-8, and the server expires the saved sessions, which releases or deletes their keys.

import { decodeRecord, readRecords, recordTypes } from "./archive";
import { toBytes, toText, Value } from "./msgpack";

/** A KV entry in a snapshot. Neither its key nor its value has to be UTF-8. */
export interface KeyEntry {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly flags: bigint;
  readonly modifyIndex: bigint;
  /** How often the key has been acquired since its last ordinary write. */
  readonly lockIndex: bigint;
  /** What happens to the key when the session that holds it ends. Undefined if no session holds it. */
  readonly onUnlock: "release" | "delete" | undefined;
}

/** A key that differs between a snapshot and the cluster. It is missing from at most one of them. */
export interface KeyDifference {
  readonly key: Buffer;
  readonly saved: KeyEntry | undefined;
  readonly live: KeyEntry | undefined;
}

/** Streams the keys under a prefix, in the byte order in which Consul stores them. */
export async function* readKeys(file: string, prefix: string): AsyncGenerator<KeyEntry, undefined> {
  const prefixBytes = Buffer.from(prefix);
  const deletingSessions = new Set<string>();

  for await (const record of readRecords(file)) {
    // Sessions precede the keys that they hold.
    if (record.type === recordTypes.session) {
      const { ID, Behavior } = decodeRecord(record);
      if (toText(Behavior) === "delete") deletingSessions.add(toText(ID));
    }
    if (record.type !== recordTypes.key) continue;

    const { Key, Value, Flags, ModifyIndex, LockIndex, Session } = decodeRecord(record);
    const order = toBytes(Key).subarray(0, prefixBytes.length).compare(prefixBytes);
    if (order < 0) continue;
    if (order > 0) return;

    const behavior = deletingSessions.has(toText(Session)) ? "delete" : "release";
    yield {
      key: toBytes(Key),
      value: toBytes(Value),
      flags: toBigInt(Flags),
      modifyIndex: toBigInt(ModifyIndex),
      lockIndex: toBigInt(LockIndex),
      onUnlock: toText(Session) === "" ? undefined : behavior,
    };
  }
}

/** Compares the values and flags of the keys in two snapshots, in constant memory. */
export async function* diffKeys(savedFile: string, liveFile: string, prefix: string): AsyncGenerator<KeyDifference> {
  const savedKeys = readKeys(savedFile, prefix);
  const liveKeys = readKeys(liveFile, prefix);
  let saved = (await savedKeys.next()).value;
  let live = (await liveKeys.next()).value;

  for (;;) {
    if (saved && (!live || saved.key.compare(live.key) < 0)) {
      yield { key: saved.key, saved, live: undefined };
      saved = (await savedKeys.next()).value;
    } else if (live && !saved?.key.equals(live.key)) {
      yield { key: live.key, saved: undefined, live };
      live = (await liveKeys.next()).value;
    } else if (saved && live) {
      if (saved.flags !== live.flags || !saved.value.equals(live.value)) yield { key: saved.key, saved, live };
      saved = (await savedKeys.next()).value;
      live = (await liveKeys.next()).value;
    } else {
      return;
    }
  }
}

function toBigInt(value: Value | undefined): bigint {
  return typeof value === "number" || typeof value === "bigint" ? BigInt(value) : 0n;
}
