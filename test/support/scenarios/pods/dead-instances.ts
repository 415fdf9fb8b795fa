/** An instance stops serving, and does not deregister. */
import { setTimeout as sleep } from "timers/promises";
import { images } from "../../e2e/images";
import { Figures } from "../../e2e/samples";
import { installSpringJar, findJavaHome } from "../../e2e/spring-jar";
import { Testbed } from "../../e2e/testbed";
import { appNamespace, readinessProbe } from "../../e2e/workload";
import { Limit } from "../runner";
import { listRegistrations } from "./registrations";
import { ClusterEvent, expectDiscoverable, Observation, removalNote, timeUntil } from "./scenario";
import {
  countContainerRestarts,
  delayRestarts,
  findStockPod,
  hasController,
  recreateStock,
  RunningPod,
  signalPod,
  timeUntilGone,
  waitForLookups,
  waitUntilListed,
} from "./stock";

function observeRemoval(seconds: number, after: string): Required<Pick<Observation, "note" | "targets" | "limits">> {
  return {
    note: `${removalNote}${seconds.toFixed(1)} s after ${after}`,
    targets: { "it leaves discovery": seconds < Infinity },
    limits: [[`seconds in HTTP lookups after ${after}`, seconds, 2]],
  };
}

function limitDeadSeconds({ deadSeconds, deadHttpSeconds }: Figures): Limit[] {
  return [
    ["seconds for which Consul serves the dead instance", deadHttpSeconds, 2],
    ["the same with the 5 s for which DNS answers are cached", deadSeconds, 7],
  ];
}

async function crashAndWait(testbed: Testbed, description: string): Promise<Observation> {
  const pod = await findStockPod(testbed);
  const removal = observeRemoval(await timeUntilGone(testbed, pod, await signalPod(pod, "crash")), description);

  return { ...removal, targets: { ...removal.targets, "it returns": await waitUntilListed(testbed, pod) } };
}

export const crashedContainer: ClusterEvent = {
  name: "A container crashes, and restarts",
  core: true,
  // Otherwise it would be back before any check could notice.
  prepare: (testbed) => delayRestarts(testbed, 25),
  cleanUp: recreateStock,
  inject: (testbed) => crashAndWait(testbed, "the crash"),
  targets: expectDiscoverable,
  limits: limitDeadSeconds,
};

/** The kubelet delays every restart but the first. */
export const repeatedCrash: ClusterEvent = {
  ...crashedContainer,
  name: "A container crashes a second time",
  core: false,
  appliesTo: hasController,
  async prepare(testbed) {
    await delayRestarts(testbed, 10);
    await crashAndWait(testbed, "the first crash");
  },
};

export const springJarCrash: ClusterEvent = {
  ...crashedContainer,
  name: "The real Spring jar crashes",
  core: false,
  appliesTo: (testbed) => hasController(testbed) && findJavaHome() !== undefined,
  prepare: async (testbed) => recreateStock(testbed, await installSpringJar(testbed)),
};

/** @returns when the readiness probe reached its failure threshold, by the log of pods/stock.js */
async function findUnreadyTime({ kubectl }: Testbed, { name }: RunningPod, since: number): Promise<number> {
  const log = await kubectl.run(["logs", "-n", appNamespace, name]);
  const failures = [...log.matchAll(/^probe timed out at (\d+)$/gm)].map(([, time]) => Number(time));
  return failures.filter((time) => time > since)[readinessProbe.failureThreshold - 1] ?? NaN;
}

export const hungService: ClusterEvent = {
  name: "Every request thread of a service hangs",
  async inject(testbed) {
    const pod = await findStockPod(testbed);
    const restarts = await countContainerRestarts(testbed);

    const hungAt = await signalPod(pod, "hang");
    const goneAt = await waitForLookups(testbed, pod, "gone", hungAt);
    // Long enough for a liveness probe to restart the container.
    await sleep(40_000);
    const hasRestarted = (await countContainerRestarts(testbed)) > restarts;
    if (!hasRestarted) await signalPod(pod, "hang");

    const unreadyAt = await findUnreadyTime(testbed, pod, hungAt);
    const { note, targets, limits } = observeRemoval((goneAt - unreadyAt) / 1000, "its readiness probe failed");
    return {
      note: `${note}, and ${((goneAt - hungAt) / 1000).toFixed(1)} s after it hung`,
      targets: { ...targets, "it is not restarted": !hasRestarted },
      limits,
    };
  },
  targets: expectDiscoverable,
};

/** Removes a pod without letting it reach its agent. Its replacement starts on another node. */
async function removePod<T>({ kubectl }: Testbed, { address, node }: RunningPod, remove: () => Promise<T>): Promise<T> {
  const rule = `INPUT -s ${address} -p tcp ! --sport 8080 -j REJECT`;

  await kubectl.run(["cordon", node.name]);
  await node.run(`iptables --wait -I ${rule}`);
  const result = await remove();
  await node.run(`iptables --wait -D ${rule}`);

  await kubectl.waitForRollout(appNamespace, "deployment/stock");
  await kubectl.run(["uncordon", node.name]);
  return result;
}

/** @returns when its container was killed */
function killPod(testbed: Testbed, pod: RunningPod): Promise<number> {
  return removePod(testbed, pod, async () => {
    const killedAt = await signalPod(pod, "crash");
    await testbed.kubectl.run(["delete", "pod", "-n", appNamespace, pod.name, "--now"]);
    return killedAt;
  });
}

export const killedPod: ClusterEvent = {
  name: "A pod is killed, and does not deregister",
  async inject(testbed) {
    const pod = await findStockPod(testbed);
    return observeRemoval(await timeUntilGone(testbed, pod, await killPod(testbed, pod)), "it was killed");
  },
  targets: expectDiscoverable,
  limits: limitDeadSeconds,
};

export const forcedDeletion: ClusterEvent = {
  name: "A running pod is deleted by force",
  appliesTo: hasController,
  async inject(testbed) {
    const pod = await findStockPod(testbed);
    const isDeregistered = async (): Promise<boolean> =>
      (await listRegistrations(testbed, pod.node)).every(({ Address }) => Address !== pod.address);

    return removePod(testbed, pod, async () => {
      const deletedAt = Date.now();
      await testbed.kubectl.deletePodByForce(appNamespace, pod.name);
      const removal = observeRemoval(await timeUntilGone(testbed, pod, deletedAt), "the deletion");

      // Its check would only hide it. Without the controller, it stays registered for three days.
      const seconds = await timeUntil(isDeregistered, 120);
      return { ...removal, targets: { ...removal.targets, "it is deregistered": seconds !== undefined } };
    });
  },
  targets: expectDiscoverable,
};

/** Starts a pod that responds to every request with status 200. @returns its address */
async function startOtherService({ kubectl }: Testbed, { address, node }: RunningPod): Promise<string | undefined> {
  // The host-local plugin allocates the next free address after this one.
  const previous = address.replace(/\d+$/, (octet) => String(Number(octet) - 1));
  await node.run(`printf ${previous} >/run/ipam/pods/last_reserved_ip.0`);

  const command = ["node", "-e", 'http.createServer((_, response) => response.end("billing")).listen(8080)'];
  await kubectl.apply({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "billing", namespace: appNamespace, labels: { app: "billing" } },
    spec: { nodeName: node.name, containers: [{ name: "billing", image: images.node, command }] },
  });
  await kubectl.run(["wait", "-n", appNamespace, "pod/billing", "--for=condition=Ready", "--timeout=300s"]);

  const [pod] = await kubectl.listPods(appNamespace, "app=billing");
  return pod?.status?.podIP;
}

export const reusedAddress: ClusterEvent = {
  ...killedPod,
  name: "A pod is killed, and another service gets its address",
  async inject(testbed) {
    const pod = await findStockPod(testbed);
    await killPod(testbed, pod);
    const otherAddress = await startOtherService(testbed, pod);

    // Two intervals of Spring's default check.
    await sleep(20_000);
    return { targets: { "the address is reused": otherAddress === pod.address } };
  },
  async cleanUp({ kubectl }) {
    await kubectl.run(["delete", "pod/billing", "-n", appNamespace, "--now"]);
  },
};
