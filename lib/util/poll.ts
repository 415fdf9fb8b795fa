// Waiting for a condition, retrying and time limits.

import { AsyncLocalStorage } from "async_hooks";
import { setTimeout as sleep } from "timers/promises";

/** The result of a check whose condition does not hold yet. */
export class Pending {
  constructor(
    readonly reason: string,
    readonly cause?: unknown,
  ) {}
}

export interface PollOptions<T> {
  /** No pause starts after this time. A running check is not cut short. May be `Infinity`. */
  readonly timeoutMs: number;
  /** Also times out after this many checks. */
  readonly maxAttempts?: number;
  /** The pause after a check. A function receives the number of checks so far. */
  readonly intervalMs: number | ((attempts: number) => number);
  /** Ends a pause at once. `poll` then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** Called before each pause. */
  readonly onWait?: ((reason: string) => void) | undefined;
  /** Throws, or returns the result. By default, `poll` rejects with the last reason. */
  readonly onTimeout?: (last: Pending) => T | Promise<T>;
}

const outerSignal = new AsyncLocalStorage<AbortSignal>();

/** Gives the signal to every `poll` and `retry` that `work` starts, however indirectly, unless that has its own. */
export function withPollSignal<T>(signal: AbortSignal, work: () => T): T {
  return outerSignal.run(signal, work);
}

/** Calls `check` at least once, until it throws or returns anything but `Pending`. */
export async function poll<T>(
  check: () => T | Pending | Promise<T | Pending>,
  { timeoutMs, maxAttempts = Infinity, intervalMs, signal, onWait, onTimeout = throwReason }: PollOptions<NoInfer<T>>,
): Promise<T> {
  signal ??= outerSignal.getStore();
  // Monotonic, because a step of the system clock must not end a wait, such as the one for a lease to expire.
  const deadline = performance.now() + timeoutMs;

  for (let attempts = 1; ; attempts++) {
    signal?.throwIfAborted();

    const result = await check();
    if (!(result instanceof Pending)) return result;
    if (performance.now() >= deadline || attempts >= maxAttempts) return onTimeout(result);

    onWait?.(result.reason);
    const pauseMs = typeof intervalMs === "number" ? intervalMs : intervalMs(attempts);
    await sleep(pauseMs, undefined, { signal }).catch(() => signal?.throwIfAborted());
  }
}

function throwReason({ reason, cause }: Pending): never {
  throw new Error(reason, { cause });
}

export interface RetryOptions<T> extends PollOptions<T> {
  /** By default, every error is retried. */
  readonly shouldRetry?: (error: unknown, attempts: number) => boolean;
}

/** Calls `work` until it succeeds. By default, it rejects with the last error after the timeout. */
export function retry<T>(work: () => Promise<T>, { shouldRetry, ...options }: RetryOptions<NoInfer<T>>): Promise<T> {
  let attempts = 0;

  const attempt = async (): Promise<T | Pending> => {
    try {
      return await work();
    } catch (error) {
      if (shouldRetry?.(error, ++attempts) === false) throw error;
      return new Pending(error instanceof Error ? error.message : String(error), error);
    }
  };
  return poll<T>(attempt, { onTimeout: throwCause, ...options });
}

function throwCause({ cause }: Pending): never {
  throw cause;
}

/** Settles like `work`, or resolves with `fallback` after the timeout. It does not stop the work. */
export async function withTimeout<T, F>(work: Promise<T>, timeoutMs: number, fallback: F): Promise<T | F> {
  const settled = new AbortController();
  try {
    return await Promise.race([work, sleep(timeoutMs, fallback, { signal: settled.signal })]);
  } finally {
    settled.abort();
  }
}
