/** A three-node Kubernetes cluster in the same simulated VPC as the test machines. Requires root. */
import { mkdtempSync, rmSync } from "fs";
import { copyFile, mkdir, writeFile } from "fs/promises";
import { tmpdir } from "os";
import { join } from "path";
import { logToStderr } from "../../../cli/tools/progress";
import { elementAt, eventually } from "../harness/health";
import { getSecondKubeconfig } from "../engine/kubernetes-config";
import { buildTool } from "../../../hack/tools/build";
import { buildExample } from "../../../hack/tools/examples";
import { findTool } from "../../../hack/tools/find";
import { resolveTestedConsul } from "../runner/consul-binary";
import { createNetwork, getGateway, Network } from "../system/machine";
import { clusterDnsAddress, ControlPlane, startControlPlane } from "./control-plane";
import { buildCoreDnsManifests } from "./coredns";
import { forwardPort } from "./forward";
import { writeImageArchive } from "./images";
import { Kubectl } from "./kubectl";
import { createNode, importImages, KubeNode, NodeOptions } from "./node";

export const vpcCidr = "10.18.0.0/16";
export const nodeCidr = "10.18.1.0/24";
/** The vSwitch of the second cluster's nodes. */
export const secondNodeCidr = "10.18.8.0/24";

/** Where the three ECS servers are, one in each zone. */
export const serverPlacements = [1, 2, 3].map((n) => ({
  name: `consul-${n}`,
  vswitchCidr: `10.18.${189 + n}.0/24`,
  address: `10.18.${189 + n}.10`,
}));

const initialNodeCount = 3;

const vswitches = [nodeCidr, ...serverPlacements.map(({ vswitchCidr }) => vswitchCidr), secondNodeCidr];

const getNodeAddress = (n: number): string => `10.18.1.${n}`;

/** As ACK names a node. The first is number 1. */
export const getNodeName = (n: number): string => `ap-southeast-5.${getNodeAddress(n)}`;

const nodePlacements = [1, 2, 3, 4, 5].map((n) => ({
  name: getNodeName(n),
  hostname: `node-${n}`,
  address: getNodeAddress(n),
  podSubnet: `10.244.${n}.0/24`,
}));

const kubeletConfig = {
  apiVersion: "kubelet.config.k8s.io/v1beta1",
  kind: "KubeletConfiguration",
  clusterDNS: [clusterDnsAddress],
  clusterDomain: "cluster.local",
  cgroupDriver: "cgroupfs",
  failSwapOn: false,
  oomScoreAdj: 0,
  // Only the sandbox can reach the kubelet.
  authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
  authorization: { mode: "AlwaysAllow" },
  // The state of the host's disk must not evict pods or delete images.
  evictionHard: { "nodefs.available": "0%" },
  imageGCHighThresholdPercent: 100,
  localStorageCapacityIsolation: false,
};

export interface Cluster extends Pick<ControlPlane, "killApiServer"> {
  readonly network: Network;
  /** CoreDNS runs on the first node. */
  readonly nodes: readonly [KubeNode, KubeNode, KubeNode];
  readonly kubectl: Kubectl;
  /** Starts two more nodes, which `nodes` does not list, and waits until they are ready. */
  addTwoNodes(): Promise<KubeNode[]>;
  /** Describes the pods, recent events and nodes, for a failure report. */
  describe(): Promise<string>;
  destroy(): Promise<void>;
}

/** A cluster of any size, in a network that it does not own. */
export interface SmallCluster extends Pick<Cluster, "network" | "kubectl" | "killApiServer" | "describe"> {
  readonly nodes: readonly KubeNode[];
}

interface Layout {
  /** Of its directory in the sandbox. */
  readonly name: string;
  readonly nodeCidr: string;
  readonly apiServerPort: number;
  /** Including those that are started later. */
  readonly placements: readonly NodeOptions[];
}

const firstLayout: Layout = { name: "cluster", nodeCidr, apiServerPort: 6443, placements: nodePlacements };

const secondLayout: Layout = {
  name: "second-cluster",
  nodeCidr: secondNodeCidr,
  apiServerPort: 6444,
  placements: [1, 2].map((n) => ({
    name: `ap-southeast-5.10.18.8.${n}`,
    hostname: `second-${n}`,
    address: `10.18.8.${n}`,
    podSubnet: `10.244.${128 + n}.0/24`,
  })),
};

/** Starts the cluster, and waits until its nodes and CoreDNS are ready. */
export async function startCluster(): Promise<Cluster> {
  const { started, destroy } = await inNetwork((site) => startLayout(site, firstLayout, initialNodeCount));
  const { startNodes, nodes, ...cluster } = started;

  const addTwoNodes = (): Promise<KubeNode[]> => startNodes(nodePlacements.slice(initialNodeCount));
  return { ...cluster, nodes: nodes as [KubeNode, KubeNode, KubeNode], addTwoNodes, destroy };
}

/** Starts two clusters of two nodes, whose pods reach each other. */
export async function startTwoClusters(): Promise<{
  first: SmallCluster;
  second: SmallCluster;
  destroy: () => Promise<void>;
}> {
  const { started, destroy } = await inNetwork(async (site) => ({
    first: await startLayout(site, firstLayout, 2),
    second: await startLayout(site, secondLayout, 2),
  }));
  return { ...started, destroy };
}

interface Site {
  readonly network: Network;
  readonly hostDir: string;
  readonly forwards: { close(): void }[];
}

/** Creates the network, and removes it again if `start` fails. */
async function inNetwork<T>(start: (site: Site) => Promise<T>): Promise<{ started: T; destroy: () => Promise<void> }> {
  const network = await createNetwork({ vswitches });
  const site: Site = { network, hostDir: mkdtempSync(join(tmpdir(), "consul-e2e-")), forwards: [] };
  const destroy = async (): Promise<void> => {
    for (const forward of site.forwards) forward.close();
    await network.destroy();
    rmSync(site.hostDir, { recursive: true, force: true });
  };

  try {
    return { started: await start(site), destroy };
  } catch (error) {
    await destroy();
    throw error;
  }
}

async function startLayout(
  { network, hostDir, forwards }: Site,
  { name, nodeCidr, apiServerPort, placements }: Layout,
  nodeCount: number,
): Promise<SmallCluster & { startNodes: (placements: readonly NodeOptions[]) => Promise<KubeNode[]> }> {
  const { sandbox } = network;
  const gateway = getGateway(nodeCidr);
  const sharedDir = `${sandbox.directory}/${name}`;

  const apiForward = await forwardPort(`/proc/${sandbox.pid}/ns/net`, gateway, apiServerPort);
  forwards.push(apiForward);

  await mkdir(`${sandbox.root}${sharedDir}/bin`, { recursive: true });
  const [{ killApiServer, renderKubeconfig }] = await Promise.all([
    startControlPlane(sandbox, sharedDir, gateway, apiServerPort),
    writeNodeFiles(`${sandbox.root}${sharedDir}`).then(() => importImages({ sandbox, sharedDir })),
  ]);

  // The fake providers find the second cluster's kubeconfig beside that of the first.
  const kubeconfig = join(hostDir, "kubeconfig");
  const kubectl = new Kubectl(
    await findTool("kubectl"),
    name === firstLayout.name ? kubeconfig : getSecondKubeconfig(kubeconfig),
  );
  await writeFile(kubectl.kubeconfigFile, renderKubeconfig(`https://127.0.0.1:${apiForward.port}`), { mode: 0o600 });

  const nodeNetwork = { sandbox, bridge: `vsw${vswitches.indexOf(nodeCidr)}`, gateway, sharedDir, nodes: placements };
  const startNodes = async (selected: readonly NodeOptions[]): Promise<KubeNode[]> => {
    const created = await Promise.all(selected.map((placement) => createNode(nodeNetwork, placement)));
    for (const node of created) await node.powerOn();
    for (const node of created) await waitForNode({ kubectl }, node, "Ready");
    return created;
  };
  const nodes = await startNodes(placements.slice(0, nodeCount));

  await kubectl.apply(...buildCoreDnsManifests(elementAt(nodes).name));
  await kubectl.waitForRollout("kube-system", "deployment/coredns");
  return { network, nodes, kubectl, killApiServer, startNodes, describe: () => describeCluster(kubectl) };
}

export async function waitForNode(
  { kubectl }: Pick<Cluster, "kubectl">,
  node: KubeNode,
  state: "Ready" | "NotReady",
): Promise<void> {
  const condition = `--for=condition=Ready=${state === "Ready" ? "True" : "Unknown"}`;
  const wait = () => kubectl.run(["wait", `node/${node.name}`, "--for=create", condition, "--timeout=20s"]);

  await eventually(`${node.name} is not ${state}`, wait, 300).catch(async (error: unknown) => {
    const log = await node.run("tail -n 20 /var/log/kubelet.log").catch(String);
    throw new Error(`${String(error)}\n${node.console()}\n${log}`);
  });
}

async function writeNodeFiles(directory: string): Promise<void> {
  for (const tool of ["kubelet", "kube-proxy"] as const) {
    await copyFile(await findTool(tool), join(directory, "bin", tool));
  }
  await writeFile(join(directory, "kubelet.json"), JSON.stringify(kubeletConfig));
  await writeImageArchive(directory, {
    consul: await resolveTestedConsul(),
    // The image needs a statically linked build.
    coredns: await buildTool("coredns", logToStderr),
    nodeApp: await buildExample("node-app", logToStderr),
  });
}

async function describeCluster(kubectl: Kubectl): Promise<string> {
  const objects = await kubectl.run(["get", "nodes,pods", "--all-namespaces", "--output=wide"]).catch(String);
  const eventArgs = ["get", "events", "--all-namespaces", "--field-selector=type=Warning", "--sort-by=lastTimestamp"];
  const warnings = await kubectl.run(eventArgs).catch(String);
  return `${objects}\n${warnings.split("\n").slice(-20).join("\n")}`;
}
