/** Changes that running agents apply without a restart. */
import { waitForNode } from "../../e2e/cluster";
import { consulNamespace, Credential, Testbed } from "../../e2e/testbed";
import { appNamespace } from "../../e2e/workload";
import { countRestarts, listAgentPods } from "./faults";
import { ClusterEvent, expectDiscoverable, expectNoImpact, Observation, timeUntil } from "./scenario";

export function buildRotation(credential: Credential): ClusterEvent {
  return {
    name: `Rotation of the ${credential}`,
    appliesTo: ({ deployment }) => deployment.rotate !== undefined,
    inject: (testbed) => observeReload(testbed, async () => testbed.deployment.rotate?.(credential)),
    targets: expectNoImpact,
  };
}

/** The node then returns with its disk, so this also covers one that was only down. */
export const scaleInDuringRotation: ClusterEvent = {
  name: "A scale-in during a rotation of the gossip key",
  appliesTo: ({ deployment }) => deployment.rotate !== undefined,
  breaksCache: true,
  async inject(testbed) {
    const { deployment, kubectl } = testbed;
    const node = testbed.nodes[2];

    // As the autoscaler does: the applications move, and the agent gets no chance to leave.
    await kubectl.run(["drain", node.name, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=300s"]);
    await kubectl.waitForRollout(appNamespace, "deployment/stock");
    const removeNode = async (): Promise<void> => {
      await node.powerOff();
      await kubectl.run(["delete", "node", node.name]);
    };

    const start = Date.now();
    try {
      await Promise.all([deployment.rotate?.("gossip key"), removeNode()]);
      return { faultyNode: node, note: `rotated in ${Math.round((Date.now() - start) / 1000)} s` };
    } finally {
      await node.powerOn();
      await waitForNode(testbed, node, "Ready");
    }
  },
  targets: (_, others) => ({ ...expectDiscoverable(others), "no call fails on other nodes": others.failedCalls === 0 }),
};

export const logLevelChange: ClusterEvent = {
  name: "Change of the agents' log level",
  async inject(testbed) {
    const { note, targets } = await observeReload(testbed, () => testbed.deployment.setLogLevel("debug"));
    const seconds = await timeUntil(() => hasDebugLogs(testbed), 30);
    return { note, targets: { ...targets, "every agent logs at the new level": seconds !== undefined } };
  },
  targets: expectNoImpact,
};

async function observeReload(testbed: Testbed, change: () => Promise<void>): Promise<Observation> {
  const { agents, caches } = await countRestarts(testbed, change);
  return {
    note: `${agents + caches} pods restarted`,
    targets: { "no pod restarts": agents + caches === 0 },
  };
}

async function hasDebugLogs(testbed: Testbed): Promise<boolean> {
  const readLog = (pod = "") => testbed.kubectl.run(["logs", "-n", consulNamespace, pod, "-c", "consul", "--tail=20"]);
  const logs = await Promise.all((await listAgentPods(testbed)).map(({ metadata }) => readLog(metadata?.name)));
  return logs.filter((log) => /\[DEBUG\]|"@level":"debug"/.test(log)).length === testbed.nodes.length;
}
