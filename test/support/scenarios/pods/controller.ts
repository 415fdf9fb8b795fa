/** Events in which the controller could do harm, or cannot work. `availability` repeats them without it. */
import { setTimeout as sleep } from "timers/promises";
import { tokenVariables } from "../../../../components/kubernetes/apps/app-access";
import { controllerName } from "../../../../lib/controller/files";
import { waitForNode } from "../../e2e/cluster";
import { isPodReady } from "../../e2e/kubectl";
import { KubeNode } from "../../e2e/node";
import { consulNamespace, Testbed } from "../../e2e/testbed";
import { appNamespace, buildStock, deployStock } from "../../e2e/workload";
import { agentRollout } from "./agents";
import { findAgentPid } from "./faults";
import {
  ClusterEvent,
  expectDiscoverable,
  expectNoImpact,
  Observation,
  removalNote,
  timeUntil,
  waitForAgents,
} from "./scenario";
import {
  delayRestarts,
  findStockPod,
  hasController,
  listRunningPods,
  recreateStock,
  RunningPod,
  signalPod,
  timeUntilGone,
  waitUntilListed,
} from "./stock";

const comparison = {
  isComparedWithoutController: true,
  appliesTo: ({ deployment }) => deployment.setControllerEnabled !== undefined,
} satisfies Partial<ClusterEvent>;

const controllerSelector = "app.kubernetes.io/component=controller";

export function listControllerPods(testbed: Testbed): Promise<RunningPod[]> {
  return listRunningPods(testbed, consulNamespace, controllerSelector);
}

export const overload: ClusterEvent = {
  ...comparison,
  name: "Every replica is overloaded",
  async inject(testbed) {
    const pods = await listRunningPods(testbed);
    const toggleOverload = () => Promise.all(pods.map((pod) => signalPod(pod, "overload")));
    const isNoneReady = async () => !(await testbed.kubectl.listPods(appNamespace, "app=stock")).some(isPodReady);

    await toggleOverload();
    const [seconds] = await Promise.all([timeUntil(isNoneReady, 40), sleep(40_000)]);
    await toggleOverload();
    return { targets: { "every replica fails its readiness probe": seconds !== undefined } };
  },
  targets: (all) => ({ ...expectDiscoverable(all), "no call fails": all.failedCalls === 0 }),
};

export const overloadedSurvivor: ClusterEvent = {
  name: "A node loses power, and the other replica is overloaded",
  appliesTo: hasController,
  breaksCache: true,
  prepare: recreateStock,
  async inject(testbed) {
    const [lost, survivor] = await listRunningPods(testbed);
    if (lost === undefined || survivor === undefined) throw new Error("stock needs two pods");

    const isUnready = async (): Promise<boolean> => {
      const pods = await testbed.kubectl.listPods(appNamespace, "app=stock");
      return pods.some((pod) => pod.metadata?.name === survivor.name && !isPodReady(pod));
    };

    await lost.node.powerOff();
    await signalPod(survivor, "overload");
    const [seconds] = await Promise.all([timeUntil(isUnready, 30), sleep(30_000)]);
    await signalPod(survivor, "overload");

    await lost.node.powerOn();
    await waitForNode(testbed, lost.node, "Ready");
    return { faultyNode: lost.node, targets: { "the survivor fails its readiness probe": seconds !== undefined } };
  },
  targets: (_, others) => expectDiscoverable(others),
};

/** Long enough for the next pod to start on a slow host. */
const longDrain = { lifecycle: { preStop: { sleep: { seconds: 25 } } } };

export const onlyPodDeletion: ClusterEvent = {
  name: "The only pod is deleted",
  appliesTo: hasController,
  prepare: (testbed) => recreateStock(testbed, { replicas: 1, container: longDrain }),
  cleanUp: recreateStock,
  async inject(testbed) {
    await testbed.kubectl.run(["delete", "pod", "-n", appNamespace, (await findStockPod(testbed)).name]);
    return { note: "with a drain of 25 s" };
  },
  targets: expectNoImpact,
};

export const ungatedRollout: ClusterEvent = {
  ...onlyPodDeletion,
  name: "Rollout of one replica without the gate or a probe",
  prepare: (testbed) =>
    recreateStock(testbed, {
      replicas: 1,
      env: [{ name: "START_DELAY_SECONDS", value: "6" }],
      container: { ...longDrain, readinessProbe: undefined },
      pod: { readinessGates: [] },
    }),
  async inject(testbed) {
    const { kubectl } = testbed;
    const { name } = await findStockPod(testbed);

    await kubectl.restart(appNamespace, "deployment/stock");
    await kubectl.run(["wait", "-n", appNamespace, `pod/${name}`, "--for=delete", "--timeout=120s"]);
    return { note: "the new pod registers after 6 s, and the drain takes 25 s" };
  },
};

export const wrongToken: ClusterEvent = {
  ...comparison,
  name: "A rollout has a wrong token",
  async inject({ deployment, kubectl }) {
    const listPods = () => kubectl.listPods(appNamespace, "app=stock");
    const listReady = async () => (await listPods()).filter(isPodReady).map(({ metadata }) => metadata?.name);
    const readyBefore = await listReady();

    const env = tokenVariables.map((name) => ({ name, value: "11111111-1111-1111-1111-111111111111" }));
    await kubectl.apply(buildStock(deployment, { env }));
    await sleep(30_000);
    const running = (await listPods()).filter(({ status }) => status?.phase === "Running");
    const readyAfter = await listReady();
    await deployStock(kubectl, deployment);

    return {
      targets: {
        "the new pods run": running.length > readyBefore.length,
        "the rollout stalls": readyAfter.join() === readyBefore.join(),
      },
    };
  },
  targets: expectNoImpact,
};

/** Kills every replica, and starts none until `work` has finished. */
async function whileControllerIsDown<T>(testbed: Testbed, work: () => Promise<T>): Promise<T> {
  if (!hasController(testbed)) return work();

  const { kubectl } = testbed;
  const deployment = `deployment/${controllerName}`;
  const scale = (replicas: number) =>
    kubectl.run(["scale", "-n", consulNamespace, deployment, `--replicas=${replicas}`]);

  await Promise.all((await listControllerPods(testbed)).map((pod) => signalPod(pod, "crash")));
  await scale(0);
  // The kubelet may have restarted a replica in between.
  await kubectl.run(["delete", "pods", "-n", consulNamespace, "--selector", controllerSelector]);
  try {
    return await work();
  } finally {
    await scale(2);
    await kubectl.waitForRollout(consulNamespace, deployment);
  }
}

/** The controller hides a hung and a crashed instance with different checks. */
export const killedController: ClusterEvent = {
  ...comparison,
  name: "The controller is killed while a hung, then a crashed instance is hidden",
  prepare: (testbed) => delayRestarts(testbed, 15),
  cleanUp: recreateStock,
  async inject(testbed) {
    const pod = await findStockPod(testbed);

    const hangSeconds = await timeUntilGone(testbed, pod, await signalPod(pod, "hang"));
    const returnsFromHang = await whileControllerIsDown(testbed, async () => {
      await sleep(5000);
      await signalPod(pod, "hang");
      return waitUntilListed(testbed, pod);
    });

    const crashSeconds = await timeUntilGone(testbed, pod, await signalPod(pod, "crash"));
    const returnsFromCrash = await whileControllerIsDown(testbed, () => waitUntilListed(testbed, pod));

    return {
      targets: {
        "it leaves discovery both times": hangSeconds + crashSeconds < Infinity,
        "it returns from the hang": returnsFromHang,
        "it returns from the crash": returnsFromCrash,
      },
    };
  },
  targets: expectDiscoverable,
};

export const apiServerOutage: ClusterEvent = {
  ...comparison,
  name: "The API server is down for 60 s",
  async inject(testbed) {
    const restart = await testbed.killApiServer();
    await sleep(60_000);
    await restart();
    // For the watches to resume, and the node controller to act on the nodes' missed heartbeats.
    await sleep(20_000);
    return {};
  },
  targets: expectNoImpact,
};

/** Longer than the controller waits before it adds its fallback checks. */
const fallbackMs = 6000;

/** Crashes a container, and waits until its instance has left and returned. */
async function observeCrash(testbed: Testbed, pod: RunningPod): Promise<Observation & { seconds: number }> {
  const seconds = await timeUntilGone(testbed, pod, await signalPod(pod, "crash"));
  return {
    seconds,
    note: `${removalNote}${seconds.toFixed(1)} s after the crash`,
    targets: { "it leaves discovery": seconds < Infinity, "it returns": await waitUntilListed(testbed, pod) },
  };
}

async function crashDuringOutage(testbed: Testbed, delayMs: number, maxSeconds: number): Promise<Observation> {
  const pod = await findStockPod(testbed);

  const restart = await testbed.killApiServer();
  await sleep(delayMs);
  const { seconds, ...observation } = await observeCrash(testbed, pod);
  await restart();

  return { ...observation, limits: [["seconds in HTTP lookups after the crash", seconds, maxSeconds]] };
}

export const crashWithoutApiServer: ClusterEvent = {
  name: "A container crashes while the API server is down",
  appliesTo: hasController,
  prepare: (testbed) => delayRestarts(testbed, 25),
  cleanUp: recreateStock,
  inject: (testbed) => crashDuringOutage(testbed, fallbackMs, 2),
  targets: expectDiscoverable,
};

/** The controller has yet to add its fallback checks. */
export const crashAsApiServerStops: ClusterEvent = {
  ...crashWithoutApiServer,
  ...comparison,
  name: "A container crashes just as the API server goes down",
  inject: (testbed) => crashDuringOutage(testbed, 0, 6),
};

/** The instance leaves only when its heartbeat expires. */
export const crashWithoutController: ClusterEvent = {
  ...crashWithoutApiServer,
  name: "A container crashes, with neither the controller nor the hooks",
  async inject(testbed) {
    const pod = await findStockPod(testbed);
    return whileControllerIsDown(testbed, () => observeCrash(testbed, pod));
  },
};

/**
 * A fallback check fails for a moment when its agent restarts. Kubernetes replaces no pod during the outage, so the kubelets
 * restart the agents then, and the rollout follows before the controller has removed its checks.
 */
export const agentRolloutWithoutApiServer: ClusterEvent = {
  name: "The API server is down, every agent restarts, and a rollout follows",
  appliesTo: hasController,
  async inject(testbed) {
    const { deployment, kubectl, nodes } = testbed;

    const restart = await testbed.killApiServer();
    await sleep(fallbackMs);
    const hasRestarted: boolean[] = [];
    for (const node of nodes) hasRestarted.push(await restartAgent(testbed, node));
    await restart();
    await kubectl.restart(consulNamespace, deployment.agentDaemonSet);

    return { targets: { "every agent restarts": hasRestarted.every(Boolean) } };
  },
  targets: (...args) => agentRollout.targets(...args),
};

/** Stops the agent's process. @returns whether the kubelet has started another */
async function restartAgent(testbed: Testbed, node: KubeNode): Promise<boolean> {
  const pid = await findAgentPid(node);
  await node.run(`kill ${pid}`);

  const seconds = await timeUntil(async () => ![pid, undefined].includes(await findAgentPid(node)), 120);
  await waitForAgents(testbed);
  // A rollout pauses between nodes too.
  await sleep(5000);
  return seconds !== undefined;
}
