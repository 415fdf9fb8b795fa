/** What the node-local cache costs: its own failures, and latency. */
import { cacheName } from "../../../../lib/node-cache/config";
import { KubeNode } from "../../e2e/node";
import { consulNamespace, Testbed } from "../../e2e/testbed";
import { appNamespace, buildBusyPod, runInProbe } from "../../e2e/workload";
import { quantile } from "../../harness/load";
import { countRestarts, listAgentPods } from "./faults";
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

/** The output of pods/busy.js. */
interface BusyLookups {
  readonly answers: number;
  readonly failed: number;
  readonly old: number;
}

const busyLoad = { pods: 60, services: 10, seconds: 60 };

export const busyNode: ClusterEvent = {
  name: "A node's CPU is saturated, and its 60 pods call ten services each",
  appliesTo: hasCache,
  async inject(testbed) {
    const { deployment, kubectl, nodes } = testbed;
    const onBusyPod = (verb: string, ...args: string[]) => kubectl.run([verb, "-n", appNamespace, "pod/busy", ...args]);

    const { agents, caches } = await countRestarts(testbed, async () => {
      await kubectl.apply(buildBusyPod(deployment, nodes[1].name, Object.values(busyLoad)));
      await onBusyPod("wait", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=400s");
    });
    const { answers, failed, old } = JSON.parse(await onBusyPod("logs")) as BusyLookups;
    await onBusyPod("delete", "--now");

    const agent = (await listAgentPods(testbed)).find(({ spec }) => spec?.nodeName === nodes[1].name);
    const log = await kubectl.run(["logs", "-n", consulNamespace, String(agent?.metadata?.name)]);
    const expired = new Set(log.match(/missed TTL.*busy-\d+/g)).size;

    return {
      note: `the node's pods got ${Math.round(answers / busyLoad.seconds)} answers a second, ${Math.round((100 * old) / answers)}% of them old`,
      targets: {
        "nothing restarts": agents + caches === 0,
        "no heartbeat expires": expired === 0,
        "every lookup of the busy pods succeeds": failed === 0,
      },
    };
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
