import { retry } from "../util/poll";
import { NonRetryableError } from "../transport/transport";
import { RpcError } from "./rpc";

export interface RetryOptions {
  /** Shortens the retry windows, for a command that a user waits for. */
  readonly maxRetryMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * The resource is still busy with an earlier request. Part of a code does not tell: `InvalidParameter.Conflict` is
 * permanent. See "Error codes and values" in docs/contributing/assumptions/cloud.md.
 */
const busyErrorCodes = new Set([
  "CloudAssistant.NotReady",
  "IdempotentProcessing",
  "IncorrectInstanceStatus.Initializing",
  "InstanceNotReady",
  "InvalidOperation.Conflict",
  "LastOrderProcessing",
  "LastRequestProcessing",
  "LastTokenProcessing",
  "Operation.Conflict",
  "OperationConflict",
  "OperationDenied.CreatingConflict",
]);

/** How long to keep retrying a call that failed with this error. Zero means that the error is permanent. */
export function getRetryWindowMs({ code = "", statusCode }: RpcError): number {
  if (busyErrorCodes.has(code)) return 5 * 60_000;

  const isThrottled = code.includes("Throttling") || statusCode === 429;
  const isTransient = isThrottled || statusCode === undefined || statusCode >= 500;
  return isTransient ? 60_000 : 0;
}

/**
 * Retries network errors, throttling and other transient failures with exponential backoff.
 * @throws the last error
 */
export function retryTransientErrors<T>(
  call: () => Promise<T>,
  { maxRetryMs = Infinity, signal }: RetryOptions = {},
): Promise<T> {
  const startedAt = Date.now();
  const shouldRetry = (error: unknown): boolean => {
    signal?.throwIfAborted();
    return !(error instanceof NonRetryableError) && Date.now() - startedAt < getRetryWindowMs(error as RpcError);
  };
  return retry(call, { timeoutMs: maxRetryMs, intervalMs: getBackoffMs, signal, shouldRetry });
}

/** Exponential backoff with jitter. */
function getBackoffMs(attempt: number): number {
  return Math.min(500 * 2 ** attempt, 15_000) * (0.5 + Math.random() / 2);
}

/** Errors from the credentials library can contain a request URL, whose query has the key ID and the signature. */
export function redactUrls(message: string): string {
  return message.replace(/\?\S*/g, "");
}
