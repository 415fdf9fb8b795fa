/**
 * Runs the pods of real workloads, as far as Kubernetes and Consul can tell. Only the container `app` does anything: with
 * its token, it registers SERVICE, and keeps trying if that fails. ADDRESS, CONSUL_HTTP_ADDR and HEALTH override the rest.
 */
import * as k8s from "@kubernetes/client-node";
import { setTimeout as sleep } from "timers/promises";
import { findCondition } from "../../../lib/kubernetes/pod";
import { listNodeNames } from "../harness/health";
import { reservePrefix } from "../local/addresses";
import type { TestCluster } from "../local/cluster";
import { ignoreNotFound, Kube } from "../system/kube";

/** A container with one of these images does not run. */
export const brokenImages = { missing: "example:missing", crashing: "example:crashing" };

const pollMs = 250;

interface RunningPod {
  readonly ip: string;
  /** As it was last reported. */
  status?: string;
  /** Set once it has registered. */
  agent?: string;
}

export class ScriptedKubelet {
  private readonly core: k8s.CoreV1Api;
  private readonly prefix = reservePrefix();
  private readonly pods = new Map<string, RunningPod>();
  private readonly running: Promise<void>;
  private isStopped = false;

  constructor(
    kube: Kube,
    private readonly cluster: TestCluster,
    private readonly labelSelector: string,
  ) {
    this.core = kube.kubeconfig.makeApiClient(k8s.CoreV1Api);
    this.running = this.run();
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return this.running;
  }

  private async run(): Promise<void> {
    while (!this.isStopped) {
      const { items } = await this.core.listPodForAllNamespaces({ labelSelector: this.labelSelector });
      for (const pod of items) await this.sync(pod).catch(ignoreNotFound);
      await sleep(pollMs);
    }
  }

  private async sync(pod: k8s.V1Pod): Promise<void> {
    if (pod.metadata === undefined) return;

    const { name = "", namespace = "", uid = "", deletionTimestamp } = pod.metadata;
    const hostIP = this.getNodeAddress(pod.spec?.nodeName ?? "");
    const state = this.pods.get(uid) ?? { ip: pod.spec?.hostNetwork ? hostIP : `${this.prefix}.${this.pods.size + 1}` };
    this.pods.set(uid, state);

    if (deletionTimestamp !== undefined) {
      if (state.agent) await this.cluster.api(state.agent).put(`agent/service/deregister/${name}`).catch(ignore);
      await this.core.deleteNamespacedPod({ name, namespace, gracePeriodSeconds: 0 });
      return;
    }

    const status = buildStatus(pod, hostIP, state.ip);
    if (JSON.stringify(status) !== state.status) {
      const options = k8s.setHeaderOptions("Content-Type", k8s.PatchStrategy.StrategicMergePatch);
      await this.core.patchNamespacedPodStatus({ name, namespace, body: { status } }, options);
      state.status = JSON.stringify(status);
    }
    if (!findBlocker(pod)) state.agent ??= await this.register(pod, state.ip);
  }

  /** Any other node, such as a virtual one, has no agent. */
  private getNodeAddress(name: string): string {
    return listNodeNames(this.cluster, "agent").includes(name) ? this.cluster.node(name).address : `${this.prefix}.254`;
  }

  /** @returns the agent, if it has registered */
  private async register({ metadata, spec }: k8s.V1Pod, ip: string): Promise<string | undefined> {
    const { env = [], image = "" } = spec?.containers.find(({ name }) => name === "app") ?? {};
    const read = (variable: string) => env.find(({ name }) => name === variable);

    const secret = read("CONSUL_HTTP_TOKEN")?.valueFrom?.secretKeyRef?.name;
    const service = read("SERVICE")?.value;
    const canResolveService = !spec?.hostNetwork || spec.dnsPolicy === "ClusterFirstWithHostNet";
    if (!secret || !service || !canResolveService || Object.values(brokenImages).includes(image)) return undefined;

    const host = read("CONSUL_HTTP_ADDR")?.value?.replace(/:\d+$/, "") ?? this.getNodeAddress(spec?.nodeName ?? "");
    const agent = this.cluster.nodes.find(({ address }) => address === host)?.name;
    if (agent === undefined) return undefined;

    const { data } = await this.core.readNamespacedSecret({ name: secret, namespace: metadata?.namespace ?? "" });
    const instance = {
      ID: metadata?.name,
      Name: service,
      Address: read("ADDRESS")?.value ?? ip,
      Port: 8080,
      Meta: read("SPRING") && { secure: "false" },
      Check: { TTL: "1h", Status: read("HEALTH")?.value ?? "passing" },
    };
    const api = this.cluster.api(agent, Buffer.from(data?.token ?? "", "base64").toString());
    return api.put("agent/service/register", instance).then(() => agent, ignore);
  }
}

const ignore = (): undefined => undefined;

/** The first init container that does not run. */
function findBlocker({ spec }: k8s.V1Pod): k8s.V1Container | undefined {
  return spec?.initContainers?.find(({ image = "" }) => Object.values(brokenImages).includes(image));
}

function buildStatus(pod: k8s.V1Pod, hostIP: string, podIP: string): object {
  const { metadata, spec, status } = pod;
  const { initContainers = [], containers = [] } = spec ?? {};
  const blocker = findBlocker(pod);
  const all = [...initContainers, ...containers];
  const blocked = blocker ? all.slice(all.indexOf(blocker) + 1) : [];

  function describe(container: k8s.V1Container) {
    const { name, image, restartPolicy } = container;
    const stopped = { name, ready: false, started: false, restartCount: 0 };
    if (blocked.includes(container)) return { ...stopped, state: { waiting: { reason: "PodInitializing" } } };
    if (image === brokenImages.missing) return { ...stopped, state: { waiting: { reason: "ImagePullBackOff" } } };
    if (image === brokenImages.crashing) return { ...stopped, state: { terminated: { exitCode: 1, reason: "Error" } } };
    if (initContainers.includes(container) && restartPolicy !== "Always") {
      return { ...stopped, ready: true, state: { terminated: { exitCode: 0, reason: "Completed" } } };
    }
    return { ...stopped, ready: true, started: true, state: { running: { startedAt: metadata?.creationTimestamp } } };
  }

  const containerStatuses = containers.map(describe);
  const initContainerStatuses = initContainers.map(describe);

  const gates = (spec?.readinessGates ?? []).map(({ conditionType }) =>
    findCondition(status?.conditions, conditionType),
  );
  const isReady = containerStatuses.every(({ ready }) => ready) && gates.every((gate) => gate?.status === "True");
  const conditions = [{ type: "Ready", status: isReady ? "True" : "False" }];
  const phase = blocker ? "Pending" : "Running";
  return { phase, hostIP, podIP, podIPs: [{ ip: podIP }], initContainerStatuses, containerStatuses, conditions };
}
