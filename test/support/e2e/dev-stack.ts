/** The stack of Pulumi.dev.yaml, with servers and agents in one Kubernetes cluster. */
import type { V1Pod } from "@kubernetes/client-node";
import { equal } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { shellQuote } from "../../../lib/util/escape";
import { testedVersion } from "../runner/consul-binary";
import { eventually } from "../harness/health";
import { Cluster, startCluster } from "./cluster";
import { imageRegistry } from "./images";
import { isPodReady, Kubectl } from "./kubectl";
import { KubeNode } from "./node";
import { requireCluster } from "./prerequisites";
import { createStacks, StackConfig, Stacks, StacksOptions } from "./stacks";
import { consulNamespace } from "./testbed";
import { apps, createAppNamespace } from "./workload";
import { expectNoLostWrites } from "./write-load";
import { readStoredOutput } from "../engine/credentials";

export const serverPods = ["consul-server-0", "consul-server-1", "consul-server-2"] as const;

type Component = "server" | "agent";

const storageClassName = "alicloud-disk-topology-alltype";

/** Pulumi.dev.yaml, with this cluster's registry and context, and tokens for the workload. */
function buildDevConfig(): StackConfig {
  const { config } = parse(readFileSync(join(programDir, "Pulumi.dev.yaml"), "utf8")) as { config: StackConfig };
  return {
    ...config,
    "consul:version": testedVersion,
    "consul:imageRegistry": imageRegistry,
    "consul:cluster": { context: "e2e" },
    // The workload of these tests has the hooks, and no controller.
    "consul:agents": {},
    "consul:springDiscovery": "heartbeat",
    "consul:dns": { coredns: "patch" },
    "consul:apps": apps,
    // The first update would upload a snapshot to OSS.
    "consul:backups": undefined,
  };
}

/** Replaces ACK's disks by a local volume on each node, under the same StorageClass name. */
export async function createVolumes(kubectl: Kubectl, nodes: readonly KubeNode[]): Promise<void> {
  await kubectl.apply({
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata: { name: storageClassName },
    provisioner: "kubernetes.io/no-provisioner",
    volumeBindingMode: "WaitForFirstConsumer",
  });

  for (const node of nodes) {
    await node.run("mkdir /var/lib/volume");
    const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [node.name] }];
    const spec = {
      storageClassName,
      capacity: { storage: "20Gi" },
      accessModes: ["ReadWriteOnce"],
      local: { path: "/var/lib/volume" },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
    };
    await kubectl.apply({ apiVersion: "v1", kind: "PersistentVolume", metadata: { name: node.name }, spec });
  }
}

export class DevStack {
  private constructor(
    readonly cluster: Cluster,
    readonly stacks: Stacks,
  ) {}

  /** Starts a cluster and creates the stack `dev`, without deploying it. */
  static async create(options: StacksOptions = {}): Promise<DevStack> {
    const cluster = await startCluster();
    try {
      await createVolumes(cluster.kubectl, cluster.nodes);
      await createAppNamespace(cluster.kubectl);

      const stacks = await createStacks(cluster, [], options);
      await stacks.create("dev", buildDevConfig());
      return new DevStack(cluster, stacks);
    } catch (error) {
      await cluster.destroy();
      throw error;
    }
  }

  /** Changes top-level keys of the stack file, and deploys it. @returns the output of `pulumi up` */
  up(changes: StackConfig = {}): Promise<string> {
    this.stacks.configure("dev", changes);
    return this.stacks.up("dev");
  }

  kubectl(...args: string[]): Promise<string> {
    return this.cluster.kubectl.run(["-n", consulNamespace, ...args]);
  }

  exec(pod: string, ...command: string[]): Promise<string> {
    return this.kubectl("exec", pod, "-c", "consul", "--", ...command);
  }

  /** Runs a `consul` command in a server pod. It is retried, because an election may happen at any time. */
  consul(...args: string[]): Promise<string> {
    return eventually(`consul ${args.join(" ")} fails`, () => this.exec(serverPods[0], "consul", ...args));
  }

  readOutput(name: string): Promise<string> {
    return readStoredOutput((args) => this.stacks.pulumi(args), name, "dev");
  }

  listPods(component: Component): Promise<V1Pod[]> {
    return this.cluster.kubectl.listPods(consulNamespace, `app.kubernetes.io/component=${component}`);
  }

  /** Changes with every restart of a pod or a container. */
  async listContainerIds(...components: Component[]): Promise<(string | undefined)[]> {
    const pods = await Promise.all(components.map((component) => this.listPods(component)));
    return pods.flat().map(({ status }) => status?.containerStatuses?.[0]?.containerID);
  }

  /** Runs `work`, and returns the names of the server pods that it has created or replaced. */
  async listReplacedServers(work: () => Promise<unknown>): Promise<(string | undefined)[]> {
    const before = (await this.listPods("server")).map(({ metadata }) => metadata?.uid);
    await work();

    const replaced = (await this.listPods("server")).filter(({ metadata }) => !before.includes(metadata?.uid));
    return replaced.map(({ metadata }) => metadata?.name);
  }

  /** Asserts that no write that is acknowledged during `work` is lost. @returns the longest pause, in seconds */
  underWriteLoad(work: () => Promise<unknown>): Promise<number> {
    const listKeys = async () => (await this.consul("kv", "get", "-keys", "-separator=", "load/")).split("\n");
    return expectNoLostWrites(this.cluster, listKeys, work);
  }

  async waitUntilReady(component: Component): Promise<void> {
    const countReady = async () => (await this.listPods(component)).filter(isPodReady).length;
    await eventually(`not every ${component} is ready`, async () => equal(await countReady(), 3), 600);
  }

  /** Runs `work` while the Consul processes of a component on these nodes hang. */
  async whilePaused(component: Component, nodes: readonly KubeNode[], work: () => Promise<void>): Promise<void> {
    const getPattern = ({ name }: KubeNode) =>
      `^consul agent .*-node=${component === "server" ? "consul-server-" : name}`;
    try {
      for (const node of nodes) await node.run(`pkill -STOP -f '${getPattern(node)}'`);
      await work();
    } finally {
      // The kubelet may have killed one.
      for (const node of nodes) await node.run(`pkill -CONT -f '${getPattern(node)}' || :`);
    }
  }

  /** Overwrites files in one pod's Secret volume. The kubelet restores them within a minute or two. */
  async overwriteSecretFiles({ metadata, spec }: V1Pod, files: Readonly<Record<string, string>>): Promise<void> {
    const node = this.cluster.nodes.find(({ name }) => name === spec?.nodeName);
    const volume = `/var/lib/kubelet/pods/${metadata?.uid}/volumes/kubernetes.io~secret/secrets`;

    const writes = Object.entries(files).map(
      ([path, content]) => `printf %s ${shellQuote(content)} >${volume}/${path}`,
    );
    await node?.run(writes.join("\n"));
  }

  async destroy(): Promise<void> {
    await this.cluster.destroy();
    this.stacks.remove();
  }
}

/** Defines the hooks that create the stack for a suite, describe its cluster after a failure, and remove it. */
export function useDevStack(onCreate: (dev: DevStack) => unknown, options?: StacksOptions): void {
  let dev: DevStack | undefined;

  before(async function () {
    await requireCluster(this);
    dev = await DevStack.create(options);
    await onCreate(dev);
  });

  afterEach(async function () {
    const { currentTest } = this;
    if (currentTest?.isFailed()) console.error(`${currentTest.err?.stack}\n${await dev?.cluster.describe()}`);
  });

  after(() => dev?.destroy());
}
