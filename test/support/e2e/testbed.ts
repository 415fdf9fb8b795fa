/** A cluster with Consul and the workload, ready for scenarios. */
import { readFileSync } from "fs";
import { setTimeout as sleep } from "timers/promises";
import { ControllerFields } from "../../../components/kubernetes/apps/app-access";
import { SpringDiscovery } from "../../../lib/apps/spring-environment";
import { eventually } from "../harness/health";
import { resolveTestedConsul, testedVersion } from "../runner/consul-binary";
import { Machine } from "../system/machine";
import { Cluster, serverPlacements, startCluster } from "./cluster";
import { isPodReady } from "./kubectl";
import { KubeNode } from "./node";
import { formatChanges, isCorrect, readSamples } from "./samples";
import type { Stacks } from "./stacks";
import { appNamespace, createAppNamespace, deployWorkload, ordersConfig } from "./workload";

export type Credential = "gossip key" | "CA" | "agent token" | "application token";

/** What the scenarios need from a Consul deployment. */
export interface Deployment {
  readonly agentDaemonSet: string;
  readonly springDiscovery: SpringDiscovery;
  /** The file with the management token, on every server. */
  readonly tokenFile: string;
  /**
   * Changes the agents' pod template, and waits for the rollout.
   * @param limit when to give up, if the deployment tool has no limit of its own
   * @returns the output of the deployment tool
   */
  updateAgents(limit?: { seconds: number }): Promise<string>;
  /** Deploys an image that cannot be pulled, and waits until the tool gives up. @returns its output */
  deployBadImage(): Promise<string>;
  revertImage(): Promise<void>;
  /** Changes the agents' log level, which Consul can reload. */
  setLogLevel(level: string): Promise<void>;
  /** @returns a function that restores the snapshot */
  saveSnapshot(leader: Machine): Promise<() => Promise<unknown>>;
  /** Undefined if applications connect directly to their agent. */
  readonly cache?: { update(): Promise<unknown> };
  /** What the applications add to their pods in place of the hooks. Undefined unless the controller is enabled. */
  readonly controller?: ControllerFields;
  /** Undefined unless this program created the deployment. */
  readonly setControllerEnabled?: (enabled: boolean) => Promise<void>;
  /** Undefined if the deployment has no rotation procedure. */
  readonly rotate?: (credential: Credential) => Promise<void>;
  /** Undefined unless this program created the deployment. */
  readonly cli?: Stacks["cli"];
  remove(): void;
}

/** The cluster, and three machines that have not booted yet. */
export interface Site extends Cluster {
  readonly servers: readonly Machine[];
  /** The SHA-256 of the Consul zip on the network's mirror. */
  readonly consulSha256: string;
}

export interface Testbed extends Site {
  readonly deployment: Deployment;
}

export const consulNamespace = "consul";

/** @param timeoutSeconds when a probe's request counts as failed */
export async function startTestbed(
  deploy: (site: Site) => Promise<Deployment>,
  timeoutSeconds?: number,
): Promise<Testbed> {
  const cluster = await startCluster();
  const { network, kubectl } = cluster;

  try {
    const consulSha256 = network.mirror.publish(testedVersion, readFileSync(await resolveTestedConsul()));
    const servers = await Promise.all(serverPlacements.map((placement) => network.createMachine(placement)));
    await createAppNamespace(kubectl);

    const site = { ...cluster, servers, consulSha256 };
    const deployment = await deploy(site);
    const destroy = (): Promise<void> => cluster.destroy().finally(() => deployment.remove());
    const testbed = { ...site, deployment, destroy };

    await runConsul(testbed, await findLeader(testbed), `kv put ${ordersConfig.key} '${ordersConfig.value}'`);
    await kubectl.restart("kube-system", "deployment/coredns");
    await deployWorkload(kubectl, deployment, timeoutSeconds);
    await waitUntilCorrect(testbed);
    return testbed;
  } catch (error) {
    console.error(await cluster.describe());
    await cluster.destroy();
    throw error;
  }
}

/** Runs a `consul` command on a server, with the management token. */
export function runConsul({ deployment }: Testbed, server: Machine, args: string): Promise<string> {
  return server.run(`CONSUL_HTTP_TOKEN_FILE=${deployment.tokenFile} consul ${args}`);
}

/** Waits until all three servers are healthy voters, and returns the leader. */
export function findLeader(testbed: Testbed): Promise<Machine> {
  interface State {
    readonly Healthy: boolean;
    readonly Voters: readonly string[];
    readonly Leader: string;
    readonly Servers: Readonly<Record<string, { readonly Name: string }>>;
  }

  const attempt = async (): Promise<Machine> => {
    const query = (server: Machine) => runConsul(testbed, server, "operator autopilot state -format=json");
    const [output = ""] = await Promise.all(testbed.servers.map(query));
    const state = JSON.parse(output) as State;

    const leader = testbed.servers.find(({ name }) => name === state.Servers[state.Leader]?.Name);
    if (!state.Healthy || state.Voters.length < 3 || leader === undefined) throw new Error(output);
    return leader;
  };
  // Each attempt starts three Consul processes.
  return eventually("the servers are not healthy", () => sleep(1000).then(attempt), 300);
}

/** Waits until the probes on `nodes` have found exactly the ready `stock` pods on those nodes, for two seconds. */
export async function waitUntilCorrect(
  { kubectl, nodes: allNodes }: Cluster,
  { nodes = allNodes, seconds = 300 }: { nodes?: readonly KubeNode[]; seconds?: number } = {},
): Promise<void> {
  let since: number | undefined;
  const attempt = async (): Promise<void> => {
    await sleep(1000);
    const pods = await kubectl.listPods(appNamespace, "app=stock");
    const expected = pods.filter(({ spec }) => nodes.some(({ name }) => name === spec?.nodeName));
    if (expected.length === 0 || !expected.every(isPodReady)) throw new Error("the stock pods are not ready");

    // In earlier samples, a pod that was draining still responds, and would count as missing.
    since ??= Date.now();

    const addresses = expected.map(({ status }) => status?.podIP ?? "");
    for (const node of nodes) {
      const latest = readSamples(node, since).slice(-4);
      if (latest.length === 4 && latest.every((sample) => isCorrect(sample, addresses))) continue;
      throw new Error(`expected ${addresses.join()}; ${node.name} has: ${formatChanges(latest).join("; ")}`);
    }
  };
  await eventually("discovery is not correct", attempt, seconds);
}
