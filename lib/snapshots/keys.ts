// Reads the keys of a snapshot from the file. The HTTP API of a throwaway Consul cannot do that faithfully: it replaces
// the bytes of a name that is not UTF-8, and the server expires the saved sessions, which releases or deletes their keys.

import { decodeRecord, readField, readRecords, recordTypes, StateRecord } from "./archive";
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

/** Moves through the keys under a prefix, in the byte order in which Consul stores them. Decodes only on request. */
class KeyCursor {
  private readonly batches: AsyncGenerator<StateRecord[]>;
  private readonly prefix: Buffer;
  private readonly deletingSessions = new Set<string>();
  private records: StateRecord[] = [];
  private position = 0;
  private isLastBatch = false;

  constructor(file: string, prefix: string) {
    this.batches = readRecords(file);
    this.prefix = Buffer.from(prefix);
  }

  /** Undefined at the end of a batch. */
  get current(): StateRecord | undefined {
    return this.records[this.position];
  }

  /** Reads batches until there is a current record. @returns undefined after the last key */
  async load(): Promise<StateRecord | undefined> {
    while (this.current === undefined && !this.isLastBatch) {
      const batch = await this.batches.next();
      if (batch.done) return undefined;

      this.records = this.selectKeys(batch.value);
      this.position = 0;
    }
    return this.current;
  }

  skip(): void {
    this.position++;
  }

  /** Decodes the current record, and moves on. */
  take(record: StateRecord): KeyEntry {
    this.skip();

    const { Key, Value, Flags, ModifyIndex, LockIndex, Session } = decodeRecord(record);
    const behavior = this.deletingSessions.has(toText(Session)) ? "delete" : "release";
    return {
      key: toBytes(Key),
      value: toBytes(Value),
      flags: toBigInt(Flags),
      modifyIndex: toBigInt(ModifyIndex),
      lockIndex: toBigInt(LockIndex),
      onUnlock: toText(Session) === "" ? undefined : behavior,
    };
  }

  async close(): Promise<void> {
    await this.batches.return(undefined);
  }

  private selectKeys(batch: readonly StateRecord[]): StateRecord[] {
    // Sessions precede the keys that they hold.
    for (const { ID, Behavior } of batch.filter(({ type }) => type === recordTypes.session).map(decodeRecord)) {
      if (toText(Behavior) === "delete") this.deletingSessions.add(toText(ID));
    }

    const { prefix } = this;
    const compare = (record: StateRecord) => readField(record, "Key").subarray(0, prefix.length).compare(prefix);
    const keys = batch.filter(({ type }) => type === recordTypes.key);
    const [first, last] = [keys[0], keys.at(-1)].map((record) => record && compare(record));
    if (last === undefined || last < 0) return [];

    this.isLastBatch = last > 0;
    return first === 0 && last === 0 ? keys : keys.filter((record) => compare(record) === 0);
  }
}

/** Streams the keys under a prefix, in byte order. */
export async function* readKeys(file: string, prefix: string): AsyncGenerator<KeyEntry, undefined> {
  const cursor = new KeyCursor(file, prefix);
  try {
    for (let record; (record = await cursor.load());) yield cursor.take(record);
  } finally {
    await cursor.close();
  }
}

/** Compares the values and flags of the keys in two snapshots, in constant memory. */
export async function* diffKeys(savedFile: string, liveFile: string, prefix: string): AsyncGenerator<KeyDifference> {
  const [savedKeys, liveKeys] = [new KeyCursor(savedFile, prefix), new KeyCursor(liveFile, prefix)];
  try {
    for (;;) {
      const a = savedKeys.current ?? (await savedKeys.load());
      const b = liveKeys.current ?? (await liveKeys.load());
      if (a && b?.bytes.equals(a.bytes)) {
        savedKeys.skip();
        liveKeys.skip();
        continue;
      }

      const order = a && b ? readField(a, "Key").compare(readField(b, "Key")) : 0;
      const saved = a && order <= 0 ? savedKeys.take(a) : undefined;
      const live = b && order >= 0 ? liveKeys.take(b) : undefined;
      const key = (saved ?? live)?.key;
      if (key === undefined) return;

      const isEqual = saved && saved.flags === live?.flags && saved.value.equals(live.value);
      if (!isEqual) yield { key, saved, live };
    }
  } finally {
    await Promise.all([savedKeys.close(), liveKeys.close()]);
  }
}

function toBigInt(value: Value | undefined): bigint {
  return typeof value === "number" || typeof value === "bigint" ? BigInt(value) : 0n;
}
