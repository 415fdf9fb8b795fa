import { setTimeout as sleep } from "timers/promises";
import { NonRetryableError } from "../transport/transport";
import { RpcError } from "./rpc";

export interface RetryOptions {
  /** Shortens the retry windows, for a command that a user waits for. */
  readonly maxRetryMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The resource is still busy with an earlier request. */
const busyErrorCodes = /Conflict|Initializing|Processing|NotReady/;

/** How long to keep retrying a call that failed with this error. Zero means that the error is permanent. */
export function getRetryWindowMs({ code = "", statusCode }: RpcError): number {
  if (busyErrorCodes.test(code)) return 5 * 60_000;

  const isThrottled = code.includes("Throttling") || statusCode === 429;
  const isTransient = isThrottled || statusCode === undefined || statusCode >= 500;
  return isTransient ? 60_000 : 0;
}

/**
 * Retries network errors, throttling and other transient failures with exponential backoff.
 * @throws the last error
 */
export async function retryTransientErrors<T>(
  call: () => Promise<T>,
  { maxRetryMs = Infinity, signal }: RetryOptions = {},
): Promise<T> {
  const startedAt = Date.now();
  for (let attempt = 1; ; attempt++) {
    try {
      return await call();
    } catch (error) {
      signal?.throwIfAborted();
      const windowMs = error instanceof NonRetryableError ? 0 : getRetryWindowMs(error as RpcError);
      if (Date.now() - startedAt >= Math.min(windowMs, maxRetryMs)) throw error;
    }
    await sleep(getBackoffMs(attempt), undefined, { signal });
  }
}

/** Exponential backoff with jitter. */
function getBackoffMs(attempt: number): number {
  return Math.min(500 * 2 ** attempt, 15_000) * (0.5 + Math.random() / 2);
}

/** Errors from the credentials library can contain a request URL, whose query has the key ID and the signature. */
export function redactUrls(message: string): string {
  return message.replace(/\?\S*/g, "");
}
