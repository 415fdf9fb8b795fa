// What a read of keys costs through the cache. The caches of two commits share one agent, and take turns.
import assert from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import type { Progress } from "../../../cli/tools/progress";
import { buildCacheFiles, cachePort } from "../../../lib/node-cache/config";
import { listNodeNames } from "../../../test/support/harness/health";
import { quantile } from "../../../test/support/harness/load";
import { TestCluster } from "../../../test/support/local/cluster";
import { callCache, Reply, RunningCache, startCache } from "../../../test/support/system/node-cache";
import { formatMarkdownTable } from "../markdown";
import { readCpuSeconds } from "../process-usage";
import { BuildFiles, loadBuilder } from "./sources";

/** Measures the cache on one port. */
type Measure = (cluster: TestCluster, port: number) => Promise<number>;

const folder = "config/orders/";
/** What Spring Cloud Consul reads as it starts with one profile. Two of them exist. */
const springFolders = ["config/orders,prod/", folder, "config/application,prod/", "config/application/"];

const loadSeconds = 2;
const outageSeconds = 15;

/**
 * `npm run bench -- cache-keys`. Needs root.
 * @param commit an earlier state of the cache to compare with
 * @returns Markdown
 */
export async function benchmarkKeyReads(binary: string, progress: Progress, commit?: string): Promise<string> {
  const cluster = new TestCluster({ binary, agents: 2 });
  const caches: RunningCache[] = [];
  const rows: string[][] = [];

  async function addRow(title: string, rounds: number, measure: Measure): Promise<void> {
    const samples = caches.map((): number[] => []);
    for (let round = 0; round < rounds; round++) {
      const order = round % 2 === 0 ? [...caches.keys()] : [...caches.keys()].reverse();
      for (const number of order) samples[number]?.push(await measure(cluster, cachePort + number));
    }

    const [current = NaN, earlier] = samples.map((values) => quantile(values));
    const comparison = earlier === undefined ? [] : [earlier.toFixed(2), (current / earlier).toFixed(2)];
    const row = [title, String(rounds), current.toFixed(2), ...comparison];
    progress(row.join(" | "));
    rows.push(row);
  }

  try {
    await cluster.boot();
    const builders = [buildCacheFiles, ...(commit === undefined ? [] : [loadBuilder(commit, cluster.tempDir)])];
    for (const build of builders) caches.push(await startOnPort(cluster, build, cachePort + caches.length));
    for (const name of [folder, "config/application/"]) await cluster.api("server-1").put(`kv/${name}data`, "a: b");

    await addRow("a read, one after another, ms", 20, timeReads(100, 0));
    await addRow("a read on an idle node, ms", 60, timeReads(1, 300));
    await addRow("servers' CPU at 1,000 reads a second, µs a read", 15, measureServerCpu(progress));

    for (const number of caches.keys()) await timePodStart(springFolders)(cluster, cachePort + number);
    await loseQuorum(cluster);
    await addRow("a pod's start without quorum, with stored answers, s", 1, timePodStart(springFolders));
    const unread = springFolders.map((name) => name.slice(0, -1));
    await addRow("the same without stored answers, s", 1, timePodStart(unread));
  } finally {
    for (const cache of caches) await cache.stop();
    await cluster.remove();
  }

  const comparison = commit === undefined ? [] : [commit, "ratio"];
  const table = formatMarkdownTable(["median of", "rounds", "this commit", ...comparison], rows);
  return `${table}\n\nEach read is of one folder, with \`recurse\`. A pod reads four, at least ${outageSeconds} s after two of three servers were killed.`;
}

function startOnPort(cluster: TestCluster, build: BuildFiles, port: number): Promise<RunningCache> {
  const config = { anyAgentIp: cluster.node("agent-2").address, maxAgeSeconds: 3600, keyPrefixes: ["config/"] };

  return startCache(cluster.node("agent-1").address, config, () => {
    const { "nginx.conf": text = "", ...scripts } = build(config);
    return { ...scripts, "nginx.conf": text.replace(`:${cachePort}`, `:${port}`) };
  });
}

async function readFolder(cluster: TestCluster, port: number, name: string): Promise<Reply> {
  const options = { port, headers: { "X-Consul-Token": cluster.managementToken } };
  const reply = await callCache(cluster.node("agent-1").address, `/v1/kv/${name}?recurse`, options);
  assert.equal(reply.status, name.includes(",") ? 404 : 200);
  return reply;
}

function timeReads(count: number, pauseMs: number): Measure {
  return async (cluster, port) => {
    const durations: number[] = [];
    await sleep(pauseMs);

    while (durations.length < count) {
      const start = performance.now();
      await readFolder(cluster, port, folder);
      durations.push(performance.now() - start);
    }
    return quantile(durations);
  };
}

/** Counts only current answers, because a cache that falls behind spares the servers with old ones. */
function measureServerCpu(progress: Progress): Measure {
  return async (cluster, port) => {
    const pids = listNodeNames(cluster, "server").map((server) => cluster.pid(server));
    const readTotal = () => pids.reduce((sum: number, pid) => sum + readCpuSeconds(pid), 0);
    const isCurrent = async () => (await readFolder(cluster, port, folder).catch(() => undefined))?.isStale === false;

    const [before, start] = [readTotal(), performance.now()];
    const results = await sendAtRate(1000, loadSeconds, isCurrent);
    const current = results.filter(Boolean).length;
    progress(
      `port ${port}: ${current} of ${results.length} current answers in ${Math.round(performance.now() - start)} ms`,
    );
    return (1_000_000 * (readTotal() - before)) / current;
  };
}

/** Keeps the rate however slow the responses are. */
async function sendAtRate<T>(perSecond: number, seconds: number, send: () => Promise<T>): Promise<T[]> {
  const start = performance.now();
  const responses: Promise<T>[] = [];

  while (responses.length < perSecond * seconds) {
    const waitMs = start + (1000 * responses.length) / perSecond - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    responses.push(send());
  }
  return Promise.all(responses);
}

async function loseQuorum(cluster: TestCluster): Promise<void> {
  await sleep(1000);
  await Promise.all(["server-2", "server-3"].map((name) => cluster.kill(name)));
  await sleep(1000 * outageSeconds);

  // Otherwise the first cache would find the agents on a dead server, and the second would not.
  for (const agent of listNodeNames(cluster, "agent")) {
    await cluster.waitFor("no server responds", () => cluster.api(agent).get("status/leader"));
  }
}

function timePodStart(folders: readonly string[]): Measure {
  return async (cluster, port) => {
    const start = performance.now();
    for (const name of folders) await readFolder(cluster, port, name);
    return (performance.now() - start) / 1000;
  };
}
