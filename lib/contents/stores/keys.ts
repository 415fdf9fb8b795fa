// Reads KV keys, and turns plan steps (one change each) into check-and-set transactions.

import { formatKeyPath } from "../../consul/api/key-names";
import { bytesOf } from "../../consul/kinds/model";
import type { Step } from "../step";
import { getKeys, Operation, operationSize, packOperations, transaction, transactionLimits } from "../transactions";
import type { Store, Write } from "./store";

export const keyStore: Store = {
  read: (send, items) => {
    const names = items.map(({ name }) => name);
    return getKeys(send, names);
  },
  // Each folder has its own token, so folders cannot share a transaction.
  writes: (steps) => [...Map.groupBy(steps, ({ folder }) => folder).values()].flatMap(writeKeys),
};

export function encodeKey(key: string): string {
  return key.split("/").map(encodeURIComponent).join("/");
}

/** Changes in one directory share a transaction if they fit, so that readers see them together. */
function writeKeys(steps: readonly Step[]): Write[] {
  const transactional = new Map<Operation, Step>();
  const oversized: Write[] = [];
  for (const step of steps) {
    const operation = toOperation(step);
    if (operationSize(operation) <= transactionLimits.bytes) transactional.set(operation, step);
    else oversized.push(writeOversizedKey(step));
  }

  const directories = Map.groupBy(transactional.keys(), ({ Key }) => Key.slice(0, Key.lastIndexOf("/") + 1));
  const transactions = packOperations(directories.values()).map((operations) => ({
    steps: operations.flatMap((operation) => transactional.get(operation) ?? []),
    request: transaction(operations),
  }));
  return [...oversized, ...transactions];
}

function toOperation({ name: Key, declared, live }: Step): Operation {
  const Index = live?.index ?? 0;
  if (!declared) return { Verb: "delete-cas", Key, Index };
  return { Verb: "cas", Key, Index, Flags: live?.flags, Value: bytesOf(declared.value).toString("base64") };
}

/** Base64 makes the largest values exceed the transaction limit. */
function writeOversizedKey(step: Step): Write {
  const { name, declared, live } = step;
  const path = `${formatKeyPath(Buffer.from(name))}?cas=${live?.index ?? 0}&flags=${live?.flags ?? 0}`;
  return { steps: [step], request: { method: "PUT", path, body: bytesOf(declared?.value ?? "") } };
}
