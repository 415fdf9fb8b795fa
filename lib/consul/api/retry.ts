// Retries after transient Consul errors, including a concurrent update of the ledger.

import { isTransient } from "./client";
import { retry } from "../../util/poll";

const retryMilliseconds = 60_000;

/** Repeats an operation for up to a minute after its first transient failure. */
export function retryTransient<T>(operation: () => Promise<T>, signal?: AbortSignal): Promise<T> {
  let deadline: number | undefined;
  const shouldRetry = (error: unknown): boolean => {
    deadline ??= Date.now() + retryMilliseconds;
    return isTransient(error) && Date.now() < deadline;
  };

  // Jitter keeps two stacks from colliding on the same ledger shard again.
  const intervalMs = () => 250 + Math.random() * 1000;
  return retry(operation, { timeoutMs: Infinity, intervalMs, shouldRetry, signal });
}
