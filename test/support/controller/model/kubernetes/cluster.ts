/** The nodes, their pods, and what the kubelets and the node controller tell the API server. */
import type { ConditionObject, PodObject } from "../../../../../lib/controller/runtime/pod-object";
import type { Clock } from "../clock";
import type { ProbeResult } from "../consul/environment";
import type { Service } from "../consul/servers";
import { ApiServer, formatTime } from "./api-server";
import { Application, Node, Pod } from "./pod";
import { describeAgentPod, describePod, inPlaceGate, listConditions } from "./pod-status";
import type { Shape } from "./shape";

/** How long a terminating pod keeps serving, as with a `preStop` sleep. */
const drainMs = 8000;
const graceMs = 30_000;
/** How long a pod keeps running after a forced deletion. */
export const forcedGraceMs = 2000;

export class Cluster {
  readonly api: ApiServer;
  /** Those that are running, or that the API server still has. */
  pods: Pod[] = [];
  /** The pod that has last had each address. */
  private readonly holders = new Map<string, Pod>();
  private podCount = 0;

  constructor(
    readonly nodes: readonly Node[],
    readonly clock: Clock,
  ) {
    this.api = new ApiServer(clock);
  }

  canReport({ hasPower, isPartitioned }: Node): boolean {
    return this.api.isUp && hasPower && !isPartitioned;
  }

  getStored({ name, uid }: Pod): PodObject | undefined {
    const stored = this.api.get(name);
    return stored?.metadata.uid === uid ? stored : undefined;
  }

  findLastHolder(address: string): Pod | undefined {
    return this.holders.get(address);
  }

  findPod(address: string): Pod | undefined {
    const pod = this.holders.get(address);
    return pod?.ip === address && !pod.hasEnded ? pod : undefined;
  }

  /** The container that an instance leads callers to, if it is of the instance's service. */
  findApplication({ Address, Service: name }: Service): Application | undefined {
    return this.findPod(Address)?.applications.find(({ service }) => service === name);
  }

  /** Nothing responds at an address that no pod or node has. */
  probe(target: URL): ProbeResult {
    const isNode = this.nodes.some(({ ip }) => ip === target.hostname);
    return this.findPod(target.hostname)?.respond(target) ?? (isNode ? "failure" : "timeout");
  }

  createPod(name: string, shape: Shape, revision: number, node: Node): Pod {
    const pod = new Pod(name, `uid-${++this.podCount}-x`, shape, revision, node, this.clock);
    const gates = shape.kind === "CloneSet" ? [{ type: inPlaceGate, status: "True" }] : [];
    this.pods.push(pod);
    this.api.write(describePod(pod), [...listConditions(pod, undefined), ...gates]);
    return pod;
  }

  setCondition(pod: Pod, condition: ConditionObject): void {
    const stored = this.getStored(pod);
    if (stored) this.api.write(stored, [condition]);
  }

  deletePod(pod: Pod): void {
    const stored = this.getStored(pod);
    if (stored === undefined || pod.isDeleted) return;

    pod.isDeleted = true;
    const deletionTimestamp = formatTime(this.clock.now + graceMs);
    this.api.write({ ...stored, metadata: { ...stored.metadata, deletionTimestamp } });
    if (this.canReport(pod.node)) pod.stopsAt = this.clock.now + drainMs;
  }

  deletePodByForce(pod: Pod): void {
    pod.isDeleted = true;
    pod.isDeletedByForce = true;
    pod.stopsAt = this.clock.now + forcedGraceMs;
    if (this.getStored(pod)) this.api.delete(pod.name);
  }

  /** What the node controller does to a pod on a node that it cannot reach. */
  markLost(pod: Pod, isEvicted: boolean): void {
    this.setCondition(pod, { type: "Ready", status: "False" });
    if (!isEvicted || pod.isDeleted) return;

    this.setCondition(pod, { type: "DisruptionTarget", status: "True", reason: "DeletionByTaintManager" });
    this.deletePod(pod);
  }

  advance(): void {
    for (const pod of this.pods.filter(({ hasEnded, node }) => !hasEnded && node.hasPower)) {
      if (pod.ip === "") this.allocateAddress(pod);
      pod.advance();
    }

    // A kubelet inspects its containers once a second.
    if (this.clock.now % 1000 !== 0) return;
    for (const node of this.nodes.filter((other) => this.canReport(other))) {
      const lacksAgentPod = node.agents[0]?.status === "running" && !this.api.get(`agent-${node.ip}`);
      if (lacksAgentPod) this.api.write(describeAgentPod(node.ip, this.clock.now));
      for (const pod of this.pods) if (pod.node === node) this.report(pod);
    }
    this.pods = this.pods.filter((pod) => !pod.hasEnded || this.getStored(pod));
  }

  /** The lowest free one, so that addresses are reused at once. */
  private allocateAddress(pod: Pod): void {
    const prefix = pod.node.ip.replace("10.0.0.", "10.1.");
    let host = 1;
    while (this.findPod(`${prefix}.${host}`)) host++;

    pod.ip = pod.shape.isHostNetwork ? pod.node.ip : `${prefix}.${host}`;
    pod.addresses.push({ ip: pod.ip, since: this.clock.now });
    this.holders.set(pod.ip, pod);
  }

  private report(pod: Pod): void {
    const stored = this.getStored(pod);
    if (stored === undefined) return;

    // The kubelet learns of an eviction only when it is back in contact.
    if (pod.isDeleted) pod.stopsAt ??= this.clock.now + drainMs;

    const runs = pod.applications.map(({ startedAt, runs, isReady }) => [startedAt, runs, isReady]);
    const summarize = (): string =>
      [this.getStored(pod)?.metadata.resourceVersion, pod.ip, pod.hasEnded, pod.isSidecarUp, runs].join();
    if (summarize() !== pod.lastReport) this.api.write(describePod(pod), listConditions(pod, stored));
    pod.lastReport = summarize();

    if (pod.hasEnded && pod.isDeleted) this.api.delete(pod.name);
  }
}
