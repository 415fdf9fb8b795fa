import { setTimeout as sleep } from "timers/promises";
import { waitForNode } from "../../e2e/cluster";
import { isPodReady } from "../../e2e/kubectl";
import { consulNamespace, Testbed } from "../../e2e/testbed";
import { runInProbe } from "../../e2e/workload";
import { countRestarts, findAgentPid, listAgentPods, refuseRpc } from "./faults";
import { ClusterEvent, expectDiscoverable, expectLocalImpact, expectNoImpact, timeUntil } from "./scenario";

export const hungAgent: ClusterEvent = {
  name: "The agent on CoreDNS's node hangs",
  core: true,
  async inject({ nodes: [node] }) {
    const pid = await findAgentPid(node);
    await node.run(`kill -STOP ${pid}`);

    const seconds = await timeUntil(async () => ![pid, undefined].includes(await findAgentPid(node)), 90);
    if (seconds === undefined) await node.run(`kill -CONT ${pid}`);

    return {
      faultyNode: node,
      note: seconds === undefined ? "not restarted in 90 s" : `restarted after ${seconds} s`,
      targets: { "the agent is restarted": seconds !== undefined },
      limits: [["seconds until the restart", seconds ?? Infinity, 60]],
    };
  },
  targets: expectLocalImpact,
};

export const isolatedAgent: ClusterEvent = {
  name: "That agent cannot reach any server",
  async inject({ nodes: [node], servers }) {
    const undo = await refuseRpc(node, servers);
    await sleep(30_000);
    await undo();
    return { faultyNode: node };
  },
  targets: expectLocalImpact,
};

const unknownNameCount = 16_000;

export const unknownNames: ClusterEvent = {
  name: "16,000 unknown names are resolved",
  async inject(testbed) {
    const before = await readMemory(testbed);

    const notFound = await runInProbe(testbed.kubectl, "unknown-names.js", String(unknownNameCount));

    const after = await readMemory(testbed);
    const growth = Math.max(...after.map((mebibytes, index) => mebibytes - (before[index] ?? 0)));
    return {
      note: `memory grew by at most ${growth} MiB`,
      targets: {
        "every name is NXDOMAIN": Number(notFound) === unknownNameCount,
        "no agent or server grows by 150 MiB": growth < 150,
      },
    };
  },
  targets: expectNoImpact,
};

/** Returns the private memory of each agent and server, in MiB. */
function readMemory({ nodes, servers }: Testbed): Promise<number[]> {
  const command = 'grep RssAnon "/proc/$(pgrep --oldest --exact consul)/status"';
  return Promise.all(
    [...nodes, ...servers].map(async (host) => Math.round(Number(/\d+/.exec(await host.run(command))?.[0]) / 1024)),
  );
}

export const agentRollout: ClusterEvent = {
  name: "Agent rollout",
  async inject(testbed) {
    const { agents, caches } = await countRestarts(testbed, () => testbed.deployment.updateAgents());
    return {
      targets: { "every agent restarts": agents === testbed.nodes.length, "no cache restarts": caches === 0 },
    };
  },
  targets: (all, _, withCache) => ({
    ...expectDiscoverable(all),
    "no call fails with the cache": !withCache || all.failedCalls === 0,
  }),
};

export const rolloutWithNotReadyNode: ClusterEvent = {
  name: "Agent rollout while a node is NotReady",
  async inject(testbed) {
    const { deployment, kubectl, nodes } = testbed;
    const node = nodes[2];
    const oldPods = new Set((await listAgentPods(testbed)).map(({ metadata }) => metadata?.uid));

    await node.run("pkill -STOP --exact kubelet");
    await waitForNode(testbed, node, "NotReady");
    const output = await deployment.updateAgents({ seconds: 180 }).catch(() => undefined);
    const updated = (await listAgentPods(testbed)).filter((pod) => isPodReady(pod) && !oldPods.has(pod.metadata?.uid));

    await node.run("pkill -CONT --exact kubelet");
    await waitForNode(testbed, node, "Ready");
    await kubectl.waitForRollout(consulNamespace, deployment.agentDaemonSet);

    return {
      note: `${updated.length} of 2 healthy nodes updated`,
      targets: {
        "the healthy nodes are updated": updated.length === 2,
        "the update finishes and names the node": output?.includes(node.name) ?? false,
      },
    };
  },
  targets: expectDiscoverable,
};

export const badImage: ClusterEvent = {
  name: "Agent rollout of a bad image, then a rollback",
  async inject(testbed) {
    const { deployment, nodes } = testbed;

    let output = "";
    const { agents } = await countRestarts(testbed, async () => {
      output = await deployment.deployBadImage().finally(() => deployment.revertImage());
    });

    return {
      note: `${agents} of 3 agents stopped`,
      targets: {
        "no agent stops": agents === 0,
        "the error names a node": nodes.some(({ name }) => new RegExp(`failed validation[^]*${name}: `).test(output)),
      },
    };
  },
  targets: expectNoImpact,
};
