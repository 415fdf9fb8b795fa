/** What the node-local cache costs: its own failures, and latency. */
import { setTimeout as sleep } from "timers/promises";
import { cacheName } from "../../../../lib/node-cache/config";
import { KubeNode } from "../../e2e/node";
import { consulNamespace, Testbed } from "../../e2e/testbed";
import { appNamespace, buildBusyPod, runInProbe } from "../../e2e/workload";
import { quantile } from "../../harness/load";
import { countRestarts } from "./faults";
import { ClusterEvent, expectLocalImpact, expectNoImpact, timeUntil } from "./scenario";

const hasCache = ({ deployment }: Testbed): boolean => deployment.cache !== undefined;

export const cacheUpdate: ClusterEvent = {
  name: "Cache rollout",
  appliesTo: hasCache,
  async inject(testbed) {
    const { deployment, kubectl, nodes } = testbed;

    const { agents, caches } = await countRestarts(testbed, async () => {
      await deployment.cache?.update();
      await kubectl.waitForRollout(consulNamespace, `daemonset/${cacheName}`);
    });

    // An old pod can drop requests until it has exited.
    const isFinished = async () =>
      (await kubectl.listPods(consulNamespace, "app.kubernetes.io/component=cache")).length === nodes.length;
    const seconds = await timeUntil(isFinished, 600);

    return {
      targets: {
        "every cache is replaced": caches === nodes.length && seconds !== undefined,
        "no agent restarts": agents === 0,
      },
    };
  },
  targets: expectNoImpact,
};

export const busyNode: ClusterEvent = {
  name: "A node's applications use all its CPU, and send 100 lookups a second",
  async inject(testbed) {
    const { deployment, kubectl, nodes } = testbed;

    const { agents, caches } = await countRestarts(testbed, async () => {
      await kubectl.apply(buildBusyPod(deployment, nodes[1].name));
      await kubectl.run(["wait", "-n", appNamespace, "pod/busy", "--for=condition=Ready", "--timeout=300s"]);
      await sleep(60_000);
      await kubectl.run(["delete", "pod/busy", "-n", appNamespace, "--now"]);
    });
    return { targets: { "nothing restarts": agents + caches === 0 } };
  },
  targets: expectNoImpact,
};

// Each has its own node, because the kubelet delays a container's second restart.
export const cacheCrash = buildCacheFault("A node's cache crashes", "KILL", 0);
export const hungCache = buildCacheFault("A node's cache hangs", "STOP", 1);

function buildCacheFault(name: string, signal: "KILL" | "STOP", nodeIndex: 0 | 1): ClusterEvent {
  return {
    name,
    appliesTo: hasCache,
    breaksCache: true,
    async inject({ nodes }) {
      const node = nodes[nodeIndex];
      const pids = await listCachePids(node);
      // The workers die with their master, so they are signaled first.
      await node.run(`kill -${signal} ${[...pids].reverse().join(" ")}`);

      const seconds = await timeUntil(async () => (await listCachePids(node)).some((pid) => !pids.includes(pid)), 300);
      if (seconds === undefined) throw new Error(`the cache on ${node.name} was not restarted in 300 s`);
      return { faultyNode: node, note: `restarted after ${seconds} s` };
    },
    targets: expectLocalImpact,
  };
}

async function listCachePids(node: KubeNode): Promise<string[]> {
  return (await node.run("pgrep --exact nginx || :")).split("\n").filter(Boolean);
}

/** The output of pods/cache-cost.js, in milliseconds. */
interface CacheCost {
  readonly pairs: readonly { readonly agent: number; readonly cache: number }[];
  readonly removalDelays: readonly number[];
}

export const cacheCost: ClusterEvent = {
  name: "No fault: the cache's latency",
  appliesTo: hasCache,
  async inject({ kubectl }) {
    const { pairs, removalDelays } = JSON.parse(await runInProbe(kubectl, "cache-cost.js")) as CacheCost;
    const direct = quantile(pairs.map(({ agent }) => agent));
    const added = quantile(pairs.map(({ agent, cache }) => cache - agent));
    const delay = Math.max(...removalDelays);

    return {
      note:
        `adds ${added.toFixed(2)} ms to the agent's ${direct.toFixed(2)} ms (medians of ${pairs.length} pairs), ` +
        `and drops a removed instance at most ${Math.ceil(delay)} ms after the agent`,
      limits: [
        ["added milliseconds", added, 1.5],
        ["milliseconds for which a removed instance is served longer", delay, 1000],
      ],
    };
  },
  targets: expectNoImpact,
};
