import * as k8s from "@kubernetes/client-node";
import { ok } from "assert/strict";
import { runFixture } from "../../../cli/offline/fixtures";
import type { Deployment } from "../../../cli/deployment/deployment";
import { AddOnHealth, checkStacks } from "../../../cli/health/add-ons/add-ons";
import { queryCache } from "../../../cli/health/add-ons/cache";
import { AgentDaemonSet } from "../../../lib/update/agents/daemon-set";
import { defaultTimeouts, Timeouts } from "../../../lib/update/agents/deadlines";
import { HealthCheck } from "../../../lib/update/agents/placement";
import { RolloutOptions, rollOutAgents } from "../../../lib/update/agents/rollout";
import { validateAgents } from "../../../lib/update/agents/validation";
import { connectToApi, KubernetesApi } from "../../../lib/kubernetes/api";
import { cacheName } from "../../../lib/node-cache/config";
import type { PlainSettings } from "../../../settings";
import { disableFeatures, editConfigBlock } from "../program/edit";
import { ignoreNotFound, Kube } from "./kube";
import { isKubernetesObject, kubeletStoppedAnnotation, Manifest, missingImage } from "./kube-objects";

const namespace = "consul";
const labels = { "app.kubernetes.io/name": "consul", "app.kubernetes.io/component": "agent" };
const labelSelector = "app.kubernetes.io/component=agent";
const mergePatch = k8s.setHeaderOptions("Content-Type", k8s.PatchStrategy.StrategicMergePatch);

interface RollOutOptions extends Pick<RolloutOptions, "maxUnavailable"> {
  readonly kubeconfig?: string;
  /** Every request for which this returns true fails. */
  readonly shouldFail?: () => boolean;
}

/** The agents of Pulumi.prod.yaml on simulated nodes. */
export class SimulatedAgents {
  /** The nodes of each service, which the fake Consul reports. */
  services: readonly (readonly string[])[] = [];
  /** The most agents that were not ready at once, and the services that had no ready agent, since `resetRecords`. */
  mostUnready = 0;
  readonly emptied = new Set<readonly string[]>();

  private readonly core: k8s.CoreV1Api;
  private readonly unready = new Set<string>();
  private informer: k8s.Informer<k8s.V1Pod> | undefined;

  constructor(private readonly kube: Kube) {
    this.core = kube.kubeconfig.makeApiClient(k8s.CoreV1Api);
  }

  async deploy(minReadySeconds: number): Promise<void> {
    const { resources } = await runFixture("prod", (config) => {
      disableFeatures(config);
      editConfigBlock(config, "agents", (agents) => (agents.updatePace = { minReadySeconds }));
    });
    const objects = resources.filter(isKubernetesObject).map(({ inputs }) => inputs as unknown as Manifest);
    await this.kube.apply(objects.filter(({ kind }) => ["Namespace", "ServiceAccount", "DaemonSet"].includes(kind)));
  }

  async setImage(image: string): Promise<void> {
    const body = { spec: { template: { spec: { containers: [{ name: "consul", image }] } } } };
    const apps = this.kube.kubeconfig.makeApiClient(k8s.AppsV1Api);
    await apps.patchNamespacedDaemonSet({ namespace, name: "consul-agent", body }, mergePatch);
  }

  /** Validates a new image as `pulumi up` does, and returns the warnings. */
  async validate(image: string, kubeconfig = this.kube.kubeconfigFile): Promise<string[]> {
    const ref = { namespace, name: "consul-agent" };
    const { spec } = await this.kube.kubeconfig.makeApiClient(k8s.AppsV1Api).readNamespacedDaemonSet(ref);
    ok(spec?.template.spec?.containers[0]);
    spec.template.spec.containers[0].image = image;

    const warnings: string[] = [];
    await validateAgents(new AgentDaemonSet(await connectToApi({ kubeconfig }), { ...ref, labels }), spec.template, {
      timeouts: image === missingImage ? { ...defaultTimeouts, validationError: 5 } : defaultTimeouts,
      onProgress: () => undefined,
      onWarning: (message) => warnings.push(message),
    });
    return warnings;
  }

  /** Runs the rollout as `pulumi up` does, and returns its warnings. */
  async rollOut({ kubeconfig = this.kube.kubeconfigFile, shouldFail, ...options }: RollOutOptions = {}) {
    const realApi = await connectToApi({ kubeconfig });
    const api: KubernetesApi = (method, path, body) => {
      if (shouldFail?.()) return Promise.reject(new Error("connection reset"));
      // Nothing listens on the addresses of simulated nodes, so the API server must not proxy to them.
      if (path.includes("/proxy/")) return Promise.resolve({ body: JSON.stringify(this.listChecks()), time: 0 });
      return realApi(method, path, body);
    };

    const warnings: string[] = [];
    await rollOutAgents(new AgentDaemonSet(api, { namespace, name: "consul-agent", labels }), {
      ...options,
      timeouts: { ...defaultTimeouts, canaryError: 3 },
      onProgress: () => undefined,
      onWarning: (message) => warnings.push(message),
    });
    return warnings;
  }

  /** Returns the nodes whose pod has, or does not have, an image. */
  async listNodes(filter: "with" | "without", image: string, component = "agent"): Promise<string[]> {
    const selector = `app.kubernetes.io/component=${component}`;
    const { items } = await this.core.listNamespacedPod({ namespace, labelSelector: selector });
    const pods = items.filter(({ spec }) => (spec?.containers[0]?.image === image) === (filter === "with"));
    return pods.map(({ spec }) => spec?.nodeName ?? "");
  }

  /** Stops or starts a node's kubelet. Sets the conditions that the node controller would set 50 s after a stop. */
  async setKubelet(node: string, state: "stopped" | "running"): Promise<void> {
    const body = { metadata: { annotations: { [kubeletStoppedAnnotation]: state === "stopped" ? "true" : null } } };
    const { items } = await this.core.listNamespacedPod({ namespace, fieldSelector: `spec.nodeName=${node}` });
    const names = items.flatMap(({ metadata }) => metadata?.name ?? []);
    ok(names.length > 0, `${node} has a pod`);

    // The DaemonSet controller may still be deleting a pod of the previous rollout.
    for (const name of names) {
      await this.core.patchNamespacedPod({ namespace, name, body }, mergePatch).catch(ignoreNotFound);
    }
    await this.core.patchNode({ name: node, body }, mergePatch);
    if (state === "running") return;

    const status = { conditions: [{ type: "Ready", status: "Unknown", reason: "NodeStatusUnknown" }] };
    await this.core.patchNodeStatus({ name: node, body: { status } }, mergePatch);
    const podStatus = { conditions: [{ type: "Ready", status: "False" }] };
    for (const name of names) {
      await this.core
        .patchNamespacedPodStatus({ namespace, name, body: { status: podStatus } }, mergePatch)
        .catch(ignoreNotFound);
    }
    await this.kube.waitFor(`the pod on ${node} is not ready`, () => {
      ok(this.unready.has(node));
      return Promise.resolve();
    });
  }

  /** Follows every change of the pods, independently of the code under test. */
  async startRecording(): Promise<void> {
    const list = () => this.core.listNamespacedPod({ namespace, labelSelector });
    const informer = k8s.makeInformer(
      this.kube.kubeconfig,
      `/api/v1/namespaces/${namespace}/pods`,
      list,
      labelSelector,
    );
    informer.on("add", (pod) => this.record(pod));
    informer.on("update", (pod) => this.record(pod));
    // The client ends each watch after 30 s. The next one continues from the same version.
    informer.on("error", () => void this.informer?.start());

    this.informer = informer;
    await informer.start();
  }

  async stopRecording(): Promise<void> {
    const { informer } = this;
    this.informer = undefined;
    await informer?.stop();
  }

  resetRecords(): void {
    this.mostUnready = 0;
    this.emptied.clear();
  }

  private record({ metadata, spec, status }: k8s.V1Pod): void {
    if (spec?.nodeName === undefined) return;

    const isReady = status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") === true;
    if (isReady && metadata?.deletionTimestamp === undefined) this.unready.delete(spec.nodeName);
    else this.unready.add(spec.nodeName);

    this.mostUnready = Math.max(this.mostUnready, this.unready.size);
    for (const nodes of this.services) {
      if (nodes.every((node) => this.unready.has(node))) this.emptied.add(nodes);
    }
  }

  private listChecks(): HealthCheck[] {
    return this.services.flatMap((nodes, index) =>
      nodes.map((node) => ({
        Node: node,
        Status: this.unready.has(node) ? "critical" : "passing",
        ServiceID: `service-${index}`,
        ServiceName: `service-${index}`,
      })),
    );
  }
}

/** Applies the node-local cache with an image, waits for it as `pulumi up` does, and returns the warnings. */
export async function rollOutCache(kube: Kube, image: string): Promise<string[]> {
  const cache = await renderCache(image);
  const daemonSet = cache.find(({ kind }) => kind === "DaemonSet") as { spec?: { minReadySeconds?: number } };
  delete daemonSet.spec?.minReadySeconds;

  await kube.apply(cache);
  return waitForCache(kube, { canaryError: 3 });
}

export async function renderCache(image: string): Promise<Manifest[]> {
  const { resources } = await runFixture("prod-agents", (config) => {
    disableFeatures(config);
    editConfigBlock(config, "agents", (agents) => (agents.cache = { enabled: true, image }));
  });
  const objects = resources.filter(isKubernetesObject).map(({ inputs }) => inputs as unknown as Manifest);
  return objects.filter(({ metadata }) => metadata.name === cacheName);
}

/** Waits as `pulumi up` does, and returns the warnings. */
export async function waitForCache(kube: Kube, timeouts: Partial<Timeouts> = {}): Promise<string[]> {
  const api = await connectToApi({ kubeconfig: kube.kubeconfigFile });
  const ref = { namespace, name: cacheName, labels: { ...labels, "app.kubernetes.io/component": "cache" } };
  const warnings: string[] = [];
  await rollOutAgents(new AgentDaemonSet(api, ref), {
    timeouts: { ...defaultTimeouts, ...timeouts },
    onProgress: () => undefined,
    onWarning: (message) => warnings.push(message),
  });
  return warnings;
}

/** What `status` reports for a stack that enables the cache. */
export function readCacheHealth(kubeconfig: string): Promise<AddOnHealth> {
  const settings = { agents: { platform: "kubernetes", cache: { enabled: true } } } as PlainSettings;
  const kubernetes: Deployment["kubernetes"] = () => Promise.resolve({ kubeconfig, namespace });
  const stacks = [{ name: "prod", settings, kubernetes } as Deployment];
  return checkStacks(Promise.resolve({ stacks, toDo: [] }), "the node-local cache", queryCache);
}

/** Builds a service on each pair of neighboring nodes, which a rollout in list order would empty. */
export function pairNeighbors(nodes: readonly Manifest[]): string[][] {
  const names = nodes.map(({ metadata }) => metadata.name).sort();
  return names.slice(1).map((_, index) => names.slice(index, index + 2));
}
