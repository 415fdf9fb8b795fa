// Follows a prefix with blocking queries, as `consul watch` does.

import { setTimeout as sleep } from "timers/promises";
import { KvEntry, ModelCluster, toValues } from "./cluster";
import type { Values } from "./writer";

export interface Watcher {
  readonly agent: string;
  readonly prefix: string;
  /** From the last response. */
  values: Values;
}

export function startWatcher(cluster: ModelCluster, agent: string, prefix: string, signal: AbortSignal): Watcher {
  const watcher: Watcher = { agent, prefix, values: new Map() };
  const headers = { "X-Consul-Token": cluster.appToken };

  /** Waits longer than any check does, so that a timeout cannot hide a missed change. @returns the next index */
  const query = async (index: number): Promise<number> => {
    const url = `${cluster.api(agent).address}/v1/kv/${prefix}?recurse&index=${index}&wait=4m`;
    const response = await fetch(url, { headers, signal });
    const text = await response.text();
    if (!response.ok && response.status !== 404) throw new Error(text);

    watcher.values = toValues(response.ok ? (JSON.parse(text) as KvEntry[]) : []);
    const next = Number(response.headers.get("X-Consul-Index"));
    return next < index ? 0 : next;
  };

  const watch = async (): Promise<void> => {
    let index = 0;
    while (!signal.aborted) index = await query(index).catch(() => sleep(200, 0));
  };
  void watch();
  return watcher;
}
