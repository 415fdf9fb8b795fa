import { setTimeout as sleep } from "timers/promises";
import { waitForNode } from "../../e2e/cluster";
import { images } from "../../e2e/images";
import { KubeNode } from "../../e2e/node";
import { deploySpringJar, findJavaHome } from "../../e2e/spring-jar";
import { findLeader, runConsul, Testbed } from "../../e2e/testbed";
import { appNamespace, buildPendingPod, buildStockContainer, deployStock, StockContainer } from "../../e2e/workload";
import { callAgent, deregister, killStock, listRegistrations } from "./registrations";
import { ClusterEvent, expectDiscoverable, expectNoImpact, timeUntil } from "./scenario";

/** Returns a node that runs an instance of `stock`, but not CoreDNS. */
async function findStockNode({ kubectl, nodes: [, second, third] }: Testbed): Promise<KubeNode> {
  const pods = await kubectl.listPods(appNamespace, "app=stock");
  return pods.some(({ spec }) => spec?.nodeName === third.name) ? third : second;
}

/** Not a rolling update, which loses the registrations if the pods have Spring's defaults. */
async function recreateStock({ kubectl, deployment }: Testbed, changes: Partial<StockContainer> = {}): Promise<void> {
  await kubectl.run(["delete", "deployment/stock", "-n", appNamespace, "--cascade=foreground"]);
  await deployStock(kubectl, { ...buildStockContainer(deployment), ...changes });
}

export const nodePowerFailure: ClusterEvent = {
  name: "A node loses power, and returns",
  breaksCache: true,
  async inject(testbed) {
    const node = await findStockNode(testbed);

    await node.powerOff();
    await sleep(40_000);
    await node.powerOn();
    await waitForNode(testbed, node, "Ready");
    return { faultyNode: node };
  },
  targets: (_, others) => ({
    "no lookup fails on other nodes": others.failedDns + others.failedHttp === 0,
    "the service is never empty on other nodes": others.emptySeconds === 0,
    "a dead instance is served for at most 30 s": others.deadSeconds <= 30,
  }),
};

export const nodeDrain: ClusterEvent = {
  name: "Node drain",
  async inject(testbed) {
    const { kubectl } = testbed;
    const { name } = await findStockNode(testbed);

    await kubectl.run(["drain", name, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=300s"]);
    await kubectl.waitForRollout(appNamespace, "deployment/stock");
    await kubectl.run(["uncordon", name]);
    return {};
  },
  targets: expectNoImpact,
};

export const applicationRollout: ClusterEvent = {
  name: "Application rollout",
  core: true,
  async inject({ kubectl }) {
    const oldPods = await kubectl.listPods(appNamespace, "app=stock");
    await kubectl.restart(appNamespace, "deployment/stock");

    const sharesNode = (await kubectl.listPods(appNamespace, "app=stock")).some(({ metadata, spec }) =>
      oldPods.some((old) => old.spec?.nodeName === spec?.nodeName && old.metadata?.uid !== metadata?.uid),
    );
    return { targets: { "a new pod starts on an old pod's node": sharesNode } };
  },
  targets: expectNoImpact,
};

export const springJarRollout: ClusterEvent = {
  ...applicationRollout,
  name: "Rolling update of the real Spring jar",
  core: false,
  appliesTo: ({ deployment }) => deployment.springDiscovery !== "none" && findJavaHome() !== undefined,
  prepare: deploySpringJar,
  cleanUp: recreateStock,
};

/** Removes a node's pod without letting it reach its agent. Its replacement starts elsewhere. @returns its address */
async function killPod({ kubectl }: Testbed, node: KubeNode): Promise<string> {
  const pod = (await kubectl.listPods(appNamespace, "app=stock")).find(({ spec }) => spec?.nodeName === node.name);
  const address = pod?.status?.podIP ?? "";
  // The kubelet may restart the container before it sees the deletion.
  const rule = `INPUT -s ${address} -j REJECT`;

  await kubectl.run(["cordon", node.name]);
  await node.run(`iptables --wait -I ${rule}`);
  await killStock(node);
  await kubectl.run(["delete", "pod", "-n", appNamespace, pod?.metadata?.name ?? "", "--now"]);
  await node.run(`iptables --wait -D ${rule}`);

  await kubectl.waitForRollout(appNamespace, "deployment/stock");
  await kubectl.run(["uncordon", node.name]);
  return address;
}

export const killedPod: ClusterEvent = {
  name: "A pod is killed, and does not deregister",
  async inject(testbed) {
    await killPod(testbed, await findStockNode(testbed));
    return {};
  },
  targets: expectDiscoverable,
  limits: ({ deadSeconds }) => [["seconds for which the dead instance is served", deadSeconds, 30]],
};

async function countContainerRestarts({ kubectl }: Testbed, selector: string): Promise<number> {
  const pods = await kubectl.listPods(appNamespace, selector);
  const statuses = pods.flatMap(({ status }) => status?.containerStatuses ?? []);
  return statuses.reduce((sum, { restartCount }) => sum + restartCount, 0);
}

/** Like a JVM, it needs a while to open its port again. Otherwise it would be back before any check could notice. */
const restartSlowly = "mkdir /dev/shm/started || sleep 25; exec node /workload/stock.js";

export const crashedContainer: ClusterEvent = {
  name: "A container crashes, and restarts",
  // New pods, because the kubelet delays a container's second restart.
  prepare: (testbed) => recreateStock(testbed, { command: ["sh", "-c", restartSlowly] }),
  cleanUp: recreateStock,
  async inject(testbed) {
    await killStock(await findStockNode(testbed));

    const seconds = await timeUntil(async () => (await countContainerRestarts(testbed, "app=stock")) > 0, 120);
    return { targets: { "the container restarts": seconds !== undefined } };
  },
  targets: expectDiscoverable,
  limits: ({ deadSeconds, deadHttpSeconds }) => [
    ["seconds for which Consul serves the dead instance", deadHttpSeconds, 5],
    ["the same with the 5 s for which DNS answers are cached", deadSeconds, 10],
  ],
};

export const hungService: ClusterEvent = {
  name: "Every request thread of a service hangs",
  async inject(testbed) {
    const node = await findStockNode(testbed);
    const restarts = await countContainerRestarts(testbed, "app=stock");
    const pods = await testbed.kubectl.listPods(appNamespace, "app=stock");
    const address = pods.find(({ spec }) => spec?.nodeName === node.name)?.status?.podIP ?? "";
    const { ID = "" } = (await listRegistrations(testbed, node)).find(({ Address }) => Address === address) ?? {};
    const isHidden = async () =>
      (await callAgent(testbed, node, `checks?filter=ServiceID==%22${ID}%22`)).includes('"critical"');

    await killStock(node, "USR2");
    const seconds = await timeUntil(isHidden, 120);
    // Long enough for a liveness probe to restart the container.
    await sleep(40_000);
    const hasRestarted = (await countContainerRestarts(testbed, "app=stock")) > restarts;
    if (!hasRestarted) await killStock(node, "USR2");

    return {
      targets: { "it leaves discovery": seconds !== undefined, "it is not restarted": !hasRestarted },
      limits: [["seconds until it leaves discovery", seconds ?? Infinity, 21]],
    };
  },
  targets: expectDiscoverable,
};

const newNodeNames = ["node-4", "node-5"];

export const newNodes: ClusterEvent = {
  name: "New nodes start pending pods",
  async inject(testbed) {
    const { deployment, kubectl } = testbed;
    await kubectl.apply(...newNodeNames.map((name) => buildPendingPod(deployment, name)));

    const nodes = await testbed.addTwoNodes();
    try {
      await kubectl.run([
        "wait",
        "-n",
        appNamespace,
        "pods",
        "-l=app=pending",
        "--for=condition=Ready",
        "--timeout=600s",
      ]);
      const restarts = await countContainerRestarts(testbed, "app=pending");
      return { note: `${restarts} restarts`, targets: { "no pod restarts": restarts === 0 } };
    } finally {
      for (const node of nodes) await removeNode(testbed, node);
    }
  },
  targets: expectNoImpact,
};

async function removeNode(testbed: Testbed, node: KubeNode): Promise<void> {
  const { kubectl } = testbed;
  await node.powerOff();
  await kubectl.run(["delete", "node", node.name]);
  await kubectl.run(["delete", "pods", "--all-namespaces", `--field-selector=spec.nodeName=${node.name}`, "--force"]);
  await runConsul(testbed, await findLeader(testbed), `force-leave -prune ${node.name}`);
}

/** Starts a pod that responds to every request with status 200. @returns its address */
async function startOtherService({ kubectl }: Testbed, node: KubeNode, address: string): Promise<string | undefined> {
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
    const node = await findStockNode(testbed);
    const address = await killPod(testbed, node);
    const otherAddress = await startOtherService(testbed, node, address);

    // Two intervals of Spring's default check.
    await sleep(20_000);
    return { targets: { "the address is reused": otherAddress === address } };
  },
  async cleanUp({ kubectl }) {
    await kubectl.run(["delete", "pod/billing", "-n", appNamespace, "--now"]);
  },
};

export const lostRegistration: ClusterEvent = {
  name: "An agent loses its registrations",
  async inject(testbed) {
    const node = await findStockNode(testbed);
    for (const registration of await listRegistrations(testbed, node)) await deregister(testbed, node, registration);
    return {};
  },
  targets: (all) => ({ ...expectDiscoverable(all), "no call fails": all.failedCalls === 0 }),
  limits: ({ missingSeconds }) => [["seconds until the pod is registered again", missingSeconds, 60]],
};
