import { formatLabelSelector, hasStatus, KubernetesApi } from "../../kubernetes/api";
import { isBeingRemoved, KubernetesNode } from "../../kubernetes/node";
import { KubernetesObject, ObjectCache } from "../../kubernetes/object-cache";
import { Condition, findCondition, Pod } from "../../kubernetes/pod";
import { deletePod, queryAgentPod } from "../../kubernetes/pod-api";
import { Pending, poll } from "../../util/poll";
import { buildPlacement, HealthCheck, Placement } from "./placement";
import { Agent, RolloutState } from "./plan";
import { AgentPod, getNodeName, summarizePod } from "./pod-status";

interface DaemonSet {
  readonly metadata: { readonly generation: number };
  readonly spec: {
    readonly minReadySeconds?: number;
    readonly updateStrategy: { readonly rollingUpdate?: { readonly maxUnavailable: number | string } };
  };
  readonly status: {
    readonly observedGeneration?: number;
    readonly desiredNumberScheduled: number;
    readonly currentNumberScheduled: number;
    readonly updatedNumberScheduled?: number;
    readonly numberAvailable?: number;
  };
}

interface ControllerRevision {
  readonly metadata: Pick<Pod["metadata"], "labels">;
  readonly revision: number;
}

type Node = KubernetesObject & KubernetesNode & { readonly status: { readonly conditions?: readonly Condition[] } };

type NodeState = Pick<Agent, "nodeReady" | "leaving">;

export interface DaemonSetRef {
  readonly namespace: string;
  readonly name: string;
  /** The labels of its pods. */
  readonly labels: Readonly<Record<string, string>>;
}

/** How long a node without a pod is assumed to get a new one, even if the DaemonSet's status does not show that yet. */
const recreationMs = 10_000;

/** Reads the DaemonSet of the agents or of their cache, with its pods and nodes, and restarts agents. */
export class AgentDaemonSet {
  private readonly selector: string;
  private readonly pods: ObjectCache<Pod>;
  /** Undefined once reading nodes has been denied. */
  private nodes: ObjectCache<Node> | undefined;
  private initialNodes: ReadonlySet<string> | undefined;
  private current: { readonly generation: number; readonly revision: string } | undefined;
  /** When each node last had a pod. */
  private readonly lastSeen = new Map<string, number>();
  /** The UIDs of deleted pods, because the next poll may not show a deletion yet. */
  private readonly deleted = new Set<string>();

  constructor(
    readonly api: KubernetesApi,
    readonly ref: DaemonSetRef,
  ) {
    this.selector = formatLabelSelector(ref.labels);
    this.pods = new ObjectCache(api, this.podsPath, this.selector);
    this.nodes = new ObjectCache(api, "/api/v1/nodes");
  }

  get canReadNodes(): boolean {
    return this.nodes !== undefined;
  }

  /**
   * Undefined until the DaemonSet controller has seen the latest change.
   * @param prefer which pod stands for a node that has two, as during an update with `maxSurge`
   */
  async poll(prefer: "updated" | "ready" = "updated"): Promise<RolloutState | undefined> {
    const [pods, nodeStates] = await Promise.all([this.pods.poll(), this.pollNodes()]);
    const { daemonSet, time } = await this.read();
    const { metadata, spec, status } = daemonSet;
    if (status.observedGeneration !== metadata.generation) return undefined;

    if (this.current?.generation !== metadata.generation) {
      this.current = { generation: metadata.generation, revision: await this.readRevision() };
    }

    const { revision } = this.current;
    const isPreferred = (pod: AgentPod) => (prefer === "ready" ? pod.phase === "ready" : pod.revision === revision);
    const podsByNode = this.assignPods(pods, time, status.desiredNumberScheduled, isPreferred);
    const outdatedPods = this.findOutdatedPods(pods, time, revision);
    const agents = [...podsByNode].flatMap(([node, pod]): Agent[] => {
      // A pod outlives its deleted node for a while.
      if (nodeStates?.has(node) === false) return [];

      const nodeState = nodeStates?.get(node) ?? { nodeReady: pod?.overdue !== true };
      const previousPod = pod?.revision === revision ? outdatedPods.get(node) : undefined;
      return [{ node, ...nodeState, joined: this.initialNodes?.has(node) === false, pod, previousPod }];
    });

    return {
      revision,
      minReadySeconds: spec.minReadySeconds ?? 0,
      maxUnavailable: spec.updateStrategy.rollingUpdate?.maxUnavailable ?? 0,
      agents,
      missingPods: countMissingPods(status, agents.length, podsByNode.size - agents.length),
    };
  }

  /** Reads the state once, with each node's ready pod if it has one. */
  readServingPods(): Promise<RolloutState> {
    const check = async () => (await this.poll("ready")) ?? new Pending(`the status of ${this.ref.name} is outdated`);
    return poll(check, { timeoutMs: 10_000, intervalMs: 500 });
  }

  async read(): Promise<{ daemonSet: DaemonSet; time: number }> {
    const { body, time } = await this.api("GET", `${this.appsPath}/daemonsets/${this.ref.name}`);
    return { daemonSet: JSON.parse(body) as DaemonSet, time };
  }

  async deletePod({ name, uid }: AgentPod): Promise<void> {
    await deletePod(this.api, { namespace: this.ref.namespace, name, uid });
    this.deleted.add(uid);
  }

  /** Queries Consul through the API server's proxy to an agent's pod, with the anonymous token. */
  async readPlacement({ name }: AgentPod): Promise<Placement> {
    const { body } = await queryAgentPod(this.api, { namespace: this.ref.namespace, name }, "health/state/any?stale");
    const checks = JSON.parse(body) as HealthCheck[];

    // Every node has a check. ACLs filter the response instead of denying the request.
    if (checks.length === 0) throw new Error("Consul's anonymous token cannot read nodes and services");
    return buildPlacement(checks);
  }

  private get podsPath(): string {
    return `/api/v1/namespaces/${this.ref.namespace}/pods`;
  }

  private get appsPath(): string {
    return `/apis/apps/v1/namespaces/${this.ref.namespace}`;
  }

  /** Undefined if reading nodes is denied. */
  private async pollNodes(): Promise<Map<string, NodeState> | undefined> {
    const nodes = await this.nodes?.poll().catch((error: unknown) => {
      if (!hasStatus(error, 403)) throw error;
      this.nodes = undefined;
      return undefined;
    });
    if (nodes === undefined) return undefined;

    this.initialNodes ??= new Set(nodes.map(({ metadata }) => metadata.name));
    const isReady = ({ status }: Node) => findCondition(status.conditions, "Ready")?.status === "True";
    return new Map(
      nodes.map((node) => [node.metadata.name, { nodeReady: isReady(node), leaving: isBeingRemoved(node) }]),
    );
  }

  /** The newest ControllerRevision is the current one, also after a rollback. */
  private async readRevision(): Promise<string> {
    const query = new URLSearchParams({ labelSelector: this.selector }).toString();
    const { body } = await this.api("GET", `${this.appsPath}/controllerrevisions?${query}`);

    const { items } = JSON.parse(body) as { items: ControllerRevision[] };
    const [newest] = items.sort((a, b) => b.revision - a.revision);
    const revision = newest?.metadata.labels?.["controller-revision-hash"];
    if (revision === undefined) throw new Error(`DaemonSet ${this.ref.name} has no ControllerRevision`);
    return revision;
  }

  /** Returns the pod of each node, including the nodes that are waiting for a new one. */
  private assignPods(
    pods: readonly Pod[],
    now: number,
    desiredCount: number,
    isPreferred: (pod: AgentPod) => boolean,
  ): Map<string, AgentPod | undefined> {
    const podsByNode = new Map<string, AgentPod | undefined>();
    for (const [node, onNode] of Map.groupBy(pods, getNodeName)) {
      const summaries = onNode.map((pod) => this.summarize(pod, now));
      const live = summaries.filter(({ phase }) => phase !== "terminating");
      podsByNode.set(node, live.find(isPreferred) ?? live[0] ?? summaries[0]);
      this.lastSeen.set(node, now);
    }

    const lacksPods = podsByNode.size < desiredCount;
    for (const [node, time] of this.lastSeen) {
      if (podsByNode.has(node)) continue;

      if (lacksPods || now - time < recreationMs) podsByNode.set(node, undefined);
      else this.lastSeen.delete(node);
    }
    return podsByNode;
  }

  /** By node, without those that are terminating. */
  private findOutdatedPods(pods: readonly Pod[], now: number, revision: string): Map<string, AgentPod> {
    const entries = pods.map((pod) => [getNodeName(pod), this.summarize(pod, now)] as const);
    return new Map(entries.filter(([, pod]) => pod.revision !== revision && pod.phase !== "terminating"));
  }

  private summarize(pod: Pod, now: number): AgentPod {
    const summary = summarizePod(pod, now);
    return this.deleted.has(summary.uid) ? { ...summary, phase: "terminating", detail: "Terminating" } : summary;
  }
}

/** The DaemonSet's status may count a deleted node until its pod is garbage-collected, and then counts it as scheduled. */
function countMissingPods(status: DaemonSet["status"], nodeCount: number, deletedNodeCount: number): number {
  const unseen = status.desiredNumberScheduled - nodeCount;
  const unscheduled = status.desiredNumberScheduled - status.currentNumberScheduled;
  return Math.max(0, unseen - deletedNodeCount, Math.min(unseen, unscheduled));
}
