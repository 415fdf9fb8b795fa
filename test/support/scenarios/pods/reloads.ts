/** Changes that running agents apply without a restart. */
import { consulNamespace, Credential, Testbed } from "../../e2e/testbed";
import { countRestarts, listAgentPods } from "./faults";
import { ClusterEvent, expectNoImpact, Observation, timeUntil } from "./scenario";

export function buildRotation(credential: Credential): ClusterEvent {
  return {
    name: `Rotation of the ${credential}`,
    appliesTo: ({ deployment }) => deployment.rotate !== undefined,
    inject: (testbed) => observeReload(testbed, async () => testbed.deployment.rotate?.(credential)),
    targets: expectNoImpact,
  };
}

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
