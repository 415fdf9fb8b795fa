import { setTimeout as sleep } from "timers/promises";
import { Pending, poll } from "../../../lib/util/poll";

export interface RequestStats {
  readonly total: number;
  readonly failed: number;
  /** The first error message. Empty if no request failed. */
  readonly error: string;
  /** Duration of the slowest request, in seconds. */
  readonly slowest: number;
}

interface CompletedRequest {
  readonly startedAt: number;
  readonly endedAt: number;
  readonly error?: string;
}

type Send = (sequence: number, client: number) => Promise<unknown>;

interface LoadOptions {
  /**
   * The number of clients that each wait for a response, and then for the interval. By default, a request is sent at
   * every interval without waiting for the previous one, as many independent clients would.
   */
  readonly clients?: number;
}

/** Sends requests until it is stopped, and records their results. All timestamps are epoch milliseconds. */
export class LoadGenerator {
  private readonly completed: CompletedRequest[] = [];
  private readonly pending: Promise<void>[] = [];
  private readonly stopped = new AbortController();
  private readonly timer: NodeJS.Timeout | undefined;
  private sequence = 0;

  constructor(
    private readonly intervalMs: number,
    private readonly send: Send,
    { clients = 0 }: LoadOptions = {},
  ) {
    if (clients === 0) this.timer = setInterval(() => this.pending.push(this.sendOne(0)), intervalMs);
    for (let client = 0; client < clients; client++) this.pending.push(this.runClient(client));
  }

  private async runClient(client: number): Promise<void> {
    const { signal } = this.stopped;
    while (!signal.aborted) {
      await this.sendOne(client);
      await sleep(this.intervalMs, undefined, { signal }).catch(() => undefined);
    }
  }

  private async sendOne(client: number): Promise<void> {
    const startedAt = Date.now();
    try {
      await this.send(this.sequence++, client);
      this.completed.push({ startedAt, endedAt: Date.now() });
    } catch (error) {
      this.completed.push({ startedAt, endedAt: Date.now(), error: formatErrorWithCause(error) });
    }
  }

  private get successful(): CompletedRequest[] {
    return this.completed.filter(({ error }) => error === undefined);
  }

  /**
   * Waits until a request that started at or after `since` succeeds.
   * @returns seconds from `since` until that request completed
   * @throws if none succeeds within `timeoutSeconds`
   */
  async waitForSuccess(since: number, timeoutSeconds = 60): Promise<number> {
    const check = () => {
      const endTimes = this.successful.filter(({ startedAt }) => startedAt >= since).map(({ endedAt }) => endedAt);
      if (endTimes.length > 0) return (Math.min(...endTimes) - since) / 1000;
      return new Pending(`no request succeeded within ${timeoutSeconds} s`);
    };
    return poll(check, { timeoutMs: since + timeoutSeconds * 1000 - Date.now(), intervalMs: 5 });
  }

  /** The longest run of failures, in seconds from its first failed request to the next successful one. */
  longestFailure(): number {
    const requests = [...this.completed].sort((a, b) => a.startedAt - b.startedAt);
    let longestMs = 0;
    let failingSince: number | undefined;

    for (const { startedAt, error } of requests) {
      if (failingSince !== undefined) longestMs = Math.max(longestMs, startedAt - failingSince);
      if (error === undefined) failingSince = undefined;
      else failingSince ??= startedAt;
    }
    return longestMs / 1000;
  }

  /** Successful requests per second, in consecutive time buckets that start at `from`. */
  rates(from: number, bucketCount: number, bucketMs: number): number[] {
    const rates = Array<number>(bucketCount).fill(0);
    for (const { endedAt } of this.successful) {
      const bucket = Math.floor((endedAt - from) / bucketMs);
      if (bucket >= 0 && bucket < bucketCount) rates[bucket] = (rates[bucket] ?? 0) + 1000 / bucketMs;
    }
    return rates;
  }

  /** The longest time without a successful request between `from` and `to`, in seconds. */
  longestGap(from: number, to: number): number {
    const successTimes = this.successful
      .map(({ endedAt }) => endedAt)
      .filter((time) => time > from && time < to)
      .sort((a, b) => a - b);

    const gaps = [...successTimes, to].map((time, index) => time - (successTimes[index - 1] ?? from));
    return Math.max(...gaps) / 1000;
  }

  /** Stops sending and waits for the requests in flight. */
  async stop(): Promise<RequestStats> {
    clearInterval(this.timer);
    this.stopped.abort();
    await Promise.all(this.pending);
    return this.stats();
  }

  /** Summarizes the requests that ran entirely between `from` and `to`; by default, all of them. */
  stats(from = 0, to = Infinity): RequestStats {
    const requests = this.completed.filter(({ startedAt, endedAt }) => startedAt >= from && endedAt < to);
    const failed = requests.filter(({ error }) => error !== undefined);
    const slowestMs = requests.reduce((max, { startedAt, endedAt }) => Math.max(max, endedAt - startedAt), 0);
    return { total: requests.length, failed: failed.length, error: failed[0]?.error ?? "", slowest: slowestMs / 1000 };
  }
}

const maxLookupRetries = 6;

/**
 * Looks up a service over HTTP, with retries.
 *
 * The agent tries a different server on each retry, so a lookup succeeds even with two of three servers down.
 * An empty result is retried too, because a server that has just started briefly has an empty catalog.
 * @returns the number of attempts
 * @throws on the seventh error, or if the result is still empty after 10 s
 */
export async function lookUpWithRetry(query: () => Promise<readonly unknown[]>): Promise<number> {
  const deadline = Date.now() + 10_000;
  let failures = 0;

  for (let attempt = 1; ; attempt++) {
    const instances = await query().catch((error: unknown) => {
      failures += 1;
      if (failures > maxLookupRetries) throw error;
      return undefined;
    });
    if (instances === undefined) continue;

    if (instances.length > 0) return attempt;
    if (Date.now() > deadline) throw new Error("service not found");
    await sleep(500);
  }
}

/** Formats an error with its cause, which is where `fetch` puts the real reason. */
export function formatErrorWithCause(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? `${error.message}: ${error.cause.message}` : error.message;
}

/** Returns the given quantile, by default the median. NaN if `values` is empty. */
export function quantile(values: readonly number[], fraction = 0.5): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * fraction))] ?? NaN;
}
