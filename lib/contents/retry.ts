// Retries after transient Consul errors, including a concurrent update of the ledger (the ownership record stored in
// Consul KV).

import { setTimeout as sleep } from "timers/promises";
import { isTransient } from "../consul/client";

const retryMilliseconds = 60_000;

/** Repeats an operation for up to a minute after its first transient failure. */
export async function retryTransient<T>(operation: () => Promise<T>, signal?: AbortSignal): Promise<T> {
  let deadline: number | undefined;
  for (;;) {
    signal?.throwIfAborted();
    try {
      return await operation();
    } catch (error) {
      deadline ??= Date.now() + retryMilliseconds;
      if (!isTransient(error) || Date.now() >= deadline) throw error;
      // Jitter keeps two stacks from colliding on the same ledger shard again.
      await sleep(250 + Math.random() * 1000);
    }
  }
}
