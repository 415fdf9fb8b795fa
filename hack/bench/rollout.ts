import { programDir } from "../../cli/project/paths";
import type { Progress } from "../../cli/tools/progress";
import { shop } from "../../test/support/controller/pod-objects";
import { ScriptedPods } from "../../test/support/controller/scripted-pods";
import { checkOutCommit } from "../../test/support/engine/project";
import { quantile } from "../../test/support/harness/load";
import { TestCluster } from "../../test/support/local/cluster";
import { previousRelease } from "../../test/support/released/commits";
import { startControlPlane } from "../../test/support/system/kube";
import { createTempDir } from "./clusters";
import { currentLabel } from "./compare";
import { formatMarkdownTable } from "./markdown";
import { readCpuSeconds } from "./process-usage";
import { ScriptedRollout } from "./scripted-rollout";

const header = ["round", "controller", "pods", "hidden after, median", "90%", "worst", "CPU time of both replicas"];

/** @returns the cells from "pods" on */
async function measureRollout(pods: ScriptedPods, rollout: ScriptedRollout, checkout: string): Promise<string[]> {
  const replicas = await Promise.all([1, 2].map(() => pods.startController(shop.tokens, checkout)));

  try {
    const seconds = await rollout.run();
    const cpuSeconds = replicas.reduce((sum, { child }) => sum + readCpuSeconds(child.pid), 0);
    const figures = [quantile(seconds), quantile(seconds, 0.9), quantile(seconds, 1), cpuSeconds];
    return [String(seconds.length), ...figures.map((figure) => `${figure.toFixed(2)} s`)];
  } finally {
    await Promise.all(replicas.map((replica) => replica.kill()));
  }
}

/**
 * `npm run bench -- rollout`: alternates between this controller and that of an earlier commit, on one cluster.
 * @returns Markdown
 */
export async function benchmarkRollout(
  binary: string,
  progress: Progress,
  commit = previousRelease,
  size = { pods: 200, rounds: 3 },
): Promise<string> {
  const controllers = [
    { name: currentLabel, checkout: programDir },
    { name: commit, checkout: checkOutCommit(commit, createTempDir()) },
  ];
  const cluster = new TestCluster({ agents: 4, binary });
  const kube = await startControlPlane();
  const rows: string[][] = [];

  try {
    progress(`starting the cluster and ${size.pods} pods`);
    await cluster.boot();
    const pods = await ScriptedPods.setUp(kube, cluster);
    const rollout = new ScriptedRollout(cluster, pods, size.pods);
    await measureRollout(pods, rollout, programDir);

    for (let round = 1; round <= size.rounds; round++) {
      for (const { name, checkout } of controllers) {
        progress(`round ${round}: ${name}`);
        rows.push([String(round), name, ...(await measureRollout(pods, rollout, checkout))]);
      }
    }
    rollout.close();
  } finally {
    await Promise.all([kube.stop(), cluster.remove()]);
  }
  return formatMarkdownTable(header, rows);
}
