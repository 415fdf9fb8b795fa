// Writes the keys of a restore with check-and-set, against the indexes that its plan saw.

import { isUtf8 } from "buffer";
import { retryTransient } from "../consul/api/retry";
import { ConsulError, isSuccess, isTransient, Request, Response, Send } from "../consul/api/client";
import { cleanKeyName, formatKeyPath } from "../consul/api/key-names";
import { WriteResult } from "./change";
import { isKeyWrite, KeyChange } from "./key-changes";

export interface Write {
  readonly key: Buffer;
  /** Undefined deletes the key. */
  readonly saved: { readonly value: Buffer; readonly flags: bigint } | undefined;
  /** The index that the key must still have. 0 means that it is absent. */
  readonly index: bigint;
}

/** Within Consul's limits, also after values have grown by a third in base64, and keys by JSON escapes. */
const transactionLimits = { count: 64, bytes: 256 << 10 };

/** How much is held in memory and sent with one call. */
const batchLimits = { count: 16_384, bytes: 8 << 20 };

/** @param onWritten called after each batch with the number of keys so far. It may throw to stop the writes. */
export async function writeKeys(
  send: Send,
  writes: AsyncIterable<Write> | Iterable<Write>,
  onWritten: (count: number) => void,
): Promise<WriteResult> {
  const result = { skipped: [] as string[], failed: [] as string[] };
  let count = 0;

  for await (const batch of pack(writes, batchLimits)) {
    const { skipped, failed } = await retryTransient(() => writeBatch(send, batch));
    result.skipped.push(...skipped);
    result.failed.push(...failed);
    onWritten((count += batch.length));
  }
  return result;
}

export async function* toWrites(changes: AsyncIterable<KeyChange>): AsyncGenerator<Write> {
  for await (const change of changes) if (isKeyWrite(change)) yield toWrite(change);
}

export function toWrite({ key, saved, live }: KeyChange): Write {
  // Copies, because each Buffer of an entry keeps a whole chunk of the snapshot in memory.
  const content = saved && { value: Buffer.from(saved.value), flags: saved.flags };
  return { key: Buffer.from(key), saved: content, index: live?.modifyIndex ?? 0n };
}

async function* pack(
  writes: AsyncIterable<Write> | Iterable<Write>,
  limits: { count: number; bytes: number },
): AsyncGenerator<Write[]> {
  let [group, bytes]: [Write[], number] = [[], 0];
  for await (const write of writes) {
    if (group.length === limits.count || (group.length > 0 && bytes + getSize(write) > limits.bytes)) {
      yield group;
      [group, bytes] = [[], 0];
    }
    group.push(write);
    bytes += getSize(write);
  }
  if (group.length > 0) yield group;
}

function getSize({ key, saved }: Write): number {
  return 4 * key.length + (saved?.value.length ?? 0);
}

/** JSON cannot hold a key that is not UTF-8. */
function fitsTransaction(write: Write): boolean {
  return isUtf8(write.key) && getSize(write) <= transactionLimits.bytes;
}

/** Consul would take its URL for another key, and write that one. */
function hasAmbiguousUrl({ key }: Write): boolean {
  return isUtf8(key) && cleanKeyName(key.toString()) !== key.toString();
}

async function writeBatch(send: Send, writes: readonly Write[]): Promise<WriteResult> {
  const transactions: Write[][] = [];
  for await (const group of pack(writes.filter(fitsTransaction), transactionLimits)) transactions.push(group);
  const responses = await send(transactions.map(buildTransaction));
  throwIfUnavailable(responses);

  // One conflict fails a whole transaction, so its keys are then written one by one.
  const rejected = transactions.filter((_, i) => responses[i]?.status !== 200).flat();
  const results = await writeSeparately(send, [...rejected, ...writes.filter((write) => !fitsTransaction(write))]);

  const conflicts: Write[] = [];
  const failed: string[] = [];
  for (const [write, response] of results) {
    if (isSuccess(response)) continue;

    if (isConflict(response)) conflicts.push(write);
    else failed.push(`${write.key.toString()}: ${new ConsulError(response).message}`);
  }
  // A check-and-set also fails if an earlier attempt succeeded but its response was lost.
  return { skipped: await findDifferentKeys(send, conflicts), failed };
}

/**
 * A URL takes the largest values, but not every name: Consul rejects unprintable characters in it, and some builds
 * redirect `/a` even if it is escaped. A transaction takes those, with up to three quarters of the largest value.
 */
async function writeSeparately(send: Send, writes: readonly Write[]): Promise<Map<Write, Response>> {
  const results = await sendEach(send, writes, (write) =>
    fitsTransaction(write) || hasAmbiguousUrl(write) ? buildTransaction([write]) : buildRequest(write),
  );

  const misrouted = [...results].flatMap(([write, response]) =>
    isUtf8(write.key) && isUrlRejected(response) ? write : [],
  );
  if (misrouted.length === 0) return results;

  return new Map([...results, ...(await sendEach(send, misrouted, (write) => buildTransaction([write])))]);
}

async function sendEach(
  send: Send,
  writes: readonly Write[],
  build: (write: Write) => Request,
): Promise<Map<Write, Response>> {
  const responses = await send(writes.map(build));
  throwIfUnavailable(responses);

  return new Map(writes.flatMap((write, i) => (responses[i] ? [[write, responses[i]] as const] : [])));
}

function isUrlRejected({ request, status }: Response): boolean {
  return request.path !== "txn" && status >= 300 && status <= 400;
}

function isConflict({ status, text }: Response): boolean {
  return status === 200 || text.includes("index is stale");
}

function throwIfUnavailable(responses: readonly Response[]): void {
  for (const response of responses) {
    if (isConflict(response)) continue;

    const error = new ConsulError(response);
    if (isTransient(error) || response.status === 403) throw error;
  }
}

/** Reads keys back. @returns those whose value or flags are not as they were to be written */
export async function findDifferentKeys(send: Send, writes: readonly Write[]): Promise<string[]> {
  const responses = await send(writes.map(buildRead));
  throwIfUnavailable(responses);

  return writes.filter((write, i) => !responses[i] || !isWritten(write, responses[i])).map(({ key }) => key.toString());
}

function buildRead({ key }: Write): Request {
  if (!isUtf8(key)) return { method: "GET", path: `${formatKeyPath(key)}?consistent` };
  return {
    method: "PUT",
    path: "txn?consistent",
    body: JSON.stringify([{ KV: { Verb: "get", Key: key.toString() } }]),
  };
}

function isWritten({ saved }: Write, { status, text }: Response): boolean {
  if (saved === undefined) return status === 404 || (status === 409 && text.includes("doesn't exist"));

  // JSON.parse would round the flags. The patterns cannot match inside the key's name, where quotes are escaped.
  const [flags, value = ""] = [/"Flags":\s*(\d+)/, /"Value":\s*"([^"]*)"/].map((pattern) => pattern.exec(text)?.[1]);
  return status === 200 && flags === String(saved.flags) && value === saved.value.toString("base64");
}

/** Flags and indexes have 64 bits, which JSON.stringify cannot write. */
function buildTransaction(writes: readonly Write[]): Request {
  const operations = writes.map(({ key, saved, index }) => {
    const target = `"Key":${JSON.stringify(key.toString())},"Index":${index}`;
    if (saved === undefined) return `{"KV":{"Verb":"delete-cas",${target}}}`;
    return `{"KV":{"Verb":"cas",${target},"Value":"${saved.value.toString("base64")}","Flags":${saved.flags}}}`;
  });
  return { method: "PUT", path: "txn", body: `[${operations.join(",")}]` };
}

function buildRequest({ key, saved, index }: Write): Request {
  if (saved === undefined) return { method: "DELETE", path: `${formatKeyPath(key)}?cas=${index}` };
  return { method: "PUT", path: `${formatKeyPath(key)}?flags=${saved.flags}&cas=${index}`, body: saved.value };
}
