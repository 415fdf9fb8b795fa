// An application that writes keys all the time, and the record of what Consul has acknowledged to it.

import { setTimeout as sleep } from "timers/promises";
import type { Api } from "../../../../cli/local-cluster/api";
import { retry } from "../../../../lib/util/poll";
import { elementAt } from "../../harness/health";
import { agents, connectAsApp, ModelCluster } from "./cluster";

export type Values = ReadonlyMap<string, string>;

export interface Write {
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
  /** When the attempt began that was acknowledged, by `performance.now`. */
  readonly sentAt: number;
}

/** What was verified at one time, and the writes that were acknowledged after it. */
export interface History {
  readonly verified: Values;
  readonly writes: readonly Write[];
}

export interface Writer {
  /** Grows until the next `accept`. */
  readonly history: History;
  /** Writes or deletes one key, and retries until that is acknowledged. */
  write(key: string, action: "put" | "delete"): Promise<void>;
  /** Runs `work` while no write is under way. */
  pause(work: () => Promise<void>): Promise<void>;
  /** Starts a new history from values that have been verified. */
  accept(verified: Values): void;
}

const intervalMs = 200;
const outageTimeoutMs = 600_000;
const ringSize = 8;

/** Appends to `app/log/` and overwrites the keys in `app/ring/`. */
export function startWriter(cluster: ModelCluster, signal: AbortSignal): Writer {
  let history = { verified: new Map() as Values, writes: [] as Write[] };
  let clock = 0;
  let attempts = 0;
  const nextApi = (): Api => connectAsApp(cluster, elementAt(agents, attempts++ % agents.length));

  const write: Writer["write"] = async (key, action) => {
    const value = action === "put" ? String(++clock) : undefined;
    const attempt = async (): Promise<Write> => {
      const sentAt = performance.now();
      await (value === undefined ? nextApi().delete(`kv/${key}`) : nextApi().put(`kv/${key}`, value));
      return { key, value, sentAt };
    };

    try {
      history.writes.push(
        await retry(attempt, { timeoutMs: outageTimeoutMs, intervalMs: 50, shouldRetry: () => !signal.aborted }),
      );
    } catch (cause) {
      throw new Error(`cannot write ${key}`, { cause });
    }
  };

  let isPaused = false;
  const writeUntilPaused = async (): Promise<void> => {
    while (!isPaused && !signal.aborted) {
      await write(clock % 2 === 0 ? `app/log/${clock}` : `app/ring/${(clock >> 1) % ringSize}`, "put");
      await sleep(intervalMs);
    }
  };
  const resume = (): Promise<void> => {
    isPaused = false;
    const result = writeUntilPaused();
    // The next pause reports a failure.
    result.catch(() => undefined);
    return result;
  };
  let writing = resume();

  const pause: Writer["pause"] = async (work) => {
    isPaused = true;
    await writing;
    await work();
    writing = resume();
  };

  return {
    get history() {
      return history;
    },
    write,
    pause,
    accept: (verified) => (history = { verified, writes: [] }),
  };
}
