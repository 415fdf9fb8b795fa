// The node-local cache under the load of Spring services. Each benchmark needs root, and takes less than 15 minutes.
import type { Progress } from "../../../cli/tools/progress";
import { buildCacheFiles } from "../../../lib/node-cache/config";
import { parseQuantity, prodCpuRequest } from "../../../settings/blocks/kubernetes-values";
import { quantile } from "../../../test/support/harness/load";
import { currentLabel } from "../compare";
import { formatMarkdownTable } from "../markdown";
import { BuildFiles, loadBuilder } from "./sources";
import { Load, Outcome, SpringNode } from "./spring-node";

/** What the pods connect to. */
interface Target {
  readonly name: string;
  /** Undefined for the agent. */
  readonly buildFiles?: BuildFiles;
}

type Benchmark = (binary: string, progress: Progress, commit?: string) => Promise<string>;

const usualNode = { pods: 60, services: 10, callsPerSecond: 2 };
const largeNode = { pods: 100, services: 20, callsPerSecond: 2 };

/** The rule in docs/operations/sizing.md. */
const getMillicores = ({ pods, services }: typeof usualNode): number => Math.ceil((2 * pods * services) / 3);

const method = `Each pod has its own token, sends a heartbeat every 2 s, holds two watches, and calls each service twice \
a second. A call looks up its service unless the last answer is less than 2 s old. Each service has three instances, and \
every 2 s one instance is replaced.`;

const fiveRuns = { runs: 5, baselineRuns: 2, seconds: 60 };

export const benchmarkUsualNode = benchmarkSaturatedNode(usualNode, [1000 * parseQuantity(prodCpuRequest)], fiveRuns);
export const benchmarkLargeNode = benchmarkSaturatedNode(largeNode, [getMillicores(largeNode)], fiveRuns);
export const benchmarkOverloadedNode = benchmarkSaturatedNode(usualNode, [300, 200], {
  runs: 2,
  baselineRuns: 2,
  seconds: 30,
});

function listTargets({ cluster }: SpringNode, commit: string | undefined): Target[] {
  const earlier = commit === undefined ? [] : [{ name: commit, buildFiles: loadBuilder(commit, cluster.tempDir) }];
  return [{ name: currentLabel, buildFiles: buildCacheFiles }, ...earlier];
}

/** Measures the targets in turn, so that a change of the host's speed affects them alike. */
async function measureInTurns(
  node: SpringNode,
  load: Load,
  runs: ReadonlyMap<Target, number>,
  progress: Progress,
): Promise<Map<Target, Outcome[]>> {
  const outcomes = new Map([...runs.keys()].map((target) => [target, [] as Outcome[]]));

  for (let round = 0; round < Math.max(...runs.values()); round++) {
    for (const [target, count] of runs) {
      if (round >= count) continue;

      const outcome = await node.measure(load, target.buildFiles);
      progress(`${target.name}: ${JSON.stringify(outcome)}`);
      outcomes.get(target)?.push(outcome);
    }
  }
  return outcomes;
}

function benchmarkSaturatedNode(
  shape: typeof usualNode,
  requests: readonly number[],
  { runs, baselineRuns, seconds }: typeof fiveRuns,
): Benchmark {
  return async (binary, progress, commit) => {
    await using node = await SpringNode.start(binary);
    const targets = [...listTargets(node, commit), { name: "the agent, without a cache" }];
    const runsByTarget = new Map(targets.map((target, index) => [target, index === 0 ? runs : baselineRuns]));

    const rows: string[][] = [];
    for (const millicores of requests) {
      const outcomes = await measureInTurns(node, { ...shape, millicores, seconds }, runsByTarget, progress);
      rows.push(...[...outcomes].map(([target, all]) => [`${millicores}m`, ...formatRuns(target, all)]));
    }

    const results = ["expired heartbeats", "failed probes", "answers a second, within 3 s", "old answers, %"];
    const header = ["request", "", ...results, "last call to a replaced instance, s", "server's millicores before"];
    const setUp = `${shape.pods} pods call ${shape.services} services each. For ${seconds} s, CPU quotas hold the agent and the \
cache to their request, which is the least that a saturated node gives them. A cell has a figure for each run. The last \
column is for the same load without quotas, so a higher figure shows that the host's CPU was slower in that run.`;
    return `${formatMarkdownTable(header, rows)}\n\n${setUp} ${method}`;
  };
}

function formatRuns({ name, buildFiles }: Target, outcomes: readonly Outcome[]): string[] {
  const list = (read: (outcome: Outcome) => number, digits = 0): string =>
    outcomes.map((outcome) => read(outcome).toFixed(digits)).join(", ");

  return [
    name,
    list(({ expired }) => expired),
    buildFiles ? list(({ failedProbes }) => failedProbes) : "–",
    list(({ answersPerSecond }) => answersPerSecond),
    list(({ oldAnswers, answers }) => (100 * oldAnswers) / Math.max(1, answers)),
    list(({ lastCallSeconds }) => lastCallSeconds, 1),
    list(({ serverMillicoresBefore }) => serverMillicoresBefore),
  ];
}

export const benchmarkCpuUsage: Benchmark = async (binary, progress, commit) => {
  const [runs, seconds] = [5, 8];
  await using node = await SpringNode.start(binary);
  const runsByTarget = new Map(listTargets(node, commit).map((target) => [target, runs]));
  const rows: string[][] = [];

  for (const shape of [{ pods: 30, services: 5, callsPerSecond: 2 }, usualNode, largeNode]) {
    for (const [{ name }, all] of await measureInTurns(node, { ...shape, seconds }, runsByTarget, progress)) {
      const median = (read: (outcome: Outcome) => number): string => quantile(all.map(read)).toFixed(0);
      rows.push([
        `${shape.pods} × ${shape.services}`,
        name,
        median(({ answersPerSecond }) => answersPerSecond),
        String(all.reduce((sum, { oldAnswers }) => sum + oldAnswers, 0)),
        ...(["cache", "agent", "server"] as const).map((role) => median(({ millicores }) => millicores[role])),
        median(({ millicores, answersPerSecond }) => (1000 * millicores.cache) / answersPerSecond),
      ]);
    }
  }

  const header = ["pods × services", "", "lookups a second", "old answers", "cache, millicores", "agent", "server"];
  const table = formatMarkdownTable([...header, "cache, µs a lookup"], rows);
  return `${table}\n\nMedians of ${runs} runs of ${seconds} s, without a limit on the CPU, and the sum of their old answers. The CPU \
includes heartbeats and watches. ${method}`;
};
