// Builds requests for Consul's KV transaction API (/v1/txn) within its size limits, and reads keys in bulk with it.

import { chunk } from "../util/collections";
import { ConsulError, parseResponse, Request, Response, Send } from "../consul/api/client";
import { LiveItem, toKeyValue } from "../consul/kinds/model";

/** Consul's limits for one transaction (docs/contributing/assumptions/consul.md). */
export const transactionLimits = { operations: 128, bytes: 500_000 };

/** Transactions per exchange. Bounds the temporary files on the node, and lets progress be reported. */
export const transactionsPerBatch = 20;

export interface Operation {
  readonly Verb: "get" | "check-index" | "cas" | "delete-cas";
  readonly Key: string;
  readonly Index?: number | undefined;
  /** Base64. */
  readonly Value?: string;
  /** Decimal. */
  readonly Flags?: string | undefined;
}

interface Pair {
  readonly Key: string;
  readonly Value: string | null;
  readonly Flags: string;
  readonly ModifyIndex: number;
  readonly Session?: string;
}

// Flags are 64-bit integers, which JSON.parse would round, so they are strings on this side. The patterns cannot match
// inside a key's name, where quotes are escaped.
const unquoteFlags = (json: string): string => json.replace(/"Flags":"(\d+)"/g, '"Flags":$1');
const quoteFlags = (json: string): string => json.replace(/"Flags":\s*(\d+)/g, '"Flags":"$1"');

export function transaction(operations: readonly Operation[]): Request {
  const body = unquoteFlags(JSON.stringify(operations.map((KV) => ({ KV }))));
  return { method: "PUT", path: "txn?consistent", body };
}

export function operationSize(operation: Operation): number {
  return Buffer.byteLength(JSON.stringify({ KV: operation })) + 1;
}

/** Packs operations into transactions. A group is split only if it does not fit into one. */
export function packOperations(groups: Iterable<readonly Operation[]>): Operation[][] {
  const transactions: Operation[][] = [];
  let current: Operation[] = [];
  let bytes = 0;
  const reserve = (operations: readonly Operation[]): number => {
    const size = operations.reduce((sum, operation) => sum + operationSize(operation), 0);
    if (current.length + operations.length > transactionLimits.operations || bytes + size > transactionLimits.bytes) {
      transactions.push(current);
      current = [];
      bytes = 0;
    }
    return size;
  };

  for (const group of groups) {
    reserve(group);
    for (const operation of group) {
      const size = reserve([operation]);
      current.push(operation);
      bytes += size;
    }
  }
  return [...transactions, current].filter((operations) => operations.length > 0);
}

/** The keys in a transaction's response. Only `get` returns values. @throws ConsulError */
export function parseResults(response: Response): LiveItem[] {
  const { Results } = parseResponse({ ...response, text: quoteFlags(response.text) }) as {
    Results: { KV: Pair }[] | null;
  };
  return (Results ?? []).map(({ KV }) => ({
    kind: "keys",
    name: KV.Key,
    value: toKeyValue(Buffer.from(KV.Value ?? "", "base64")),
    index: KV.ModifyIndex,
    flags: KV.Flags,
    session: KV.Session,
  }));
}

export interface ReadResult {
  readonly found: LiveItem[];
  /** Operations whose key is missing or has another index. */
  readonly failed: Operation[];
  /** Operations that returned nothing because another one in their transaction failed. */
  readonly aborted: Operation[];
}

/** Runs any number of read-only operations. */
export async function runReads(send: Send, operations: readonly Operation[]): Promise<ReadResult> {
  const result: ReadResult = { found: [], failed: [], aborted: [] };

  for (const batch of chunk(packOperations([operations]), transactionsPerBatch)) {
    for (const [i, response] of (await send(batch.map(transaction))).entries()) {
      if (response.status !== 409) {
        result.found.push(...parseResults(response));
        continue;
      }

      const { Errors } = JSON.parse(response.text) as { Errors: { OpIndex: number; What: string }[] };
      if (!Errors.every(({ What }) => /doesn't exist$|^failed index check/.test(What))) throw new ConsulError(response);

      const failed = new Set(Errors.map(({ OpIndex }) => OpIndex));
      batch[i]?.forEach((operation, n) => (failed.has(n) ? result.failed : result.aborted).push(operation));
    }
  }
  return result;
}

/** Reads keys by name. Returns those that exist. */
export async function getKeys(send: Send, names: readonly string[]): Promise<LiveItem[]> {
  if (names.length === 0) return [];

  const { found, aborted } = await runReads(
    send,
    names.map((Key) => ({ Verb: "get", Key })),
  );
  return [
    ...found,
    ...(await getKeys(
      send,
      aborted.map(({ Key }) => Key),
    )),
  ];
}
