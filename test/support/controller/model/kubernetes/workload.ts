/** Keeps a number of pods, and rolls them. It does not wait for the gate, so that the twin has the same pods. */
import type { Random } from "../random";
import type { Cluster } from "./cluster";
import type { Node, Pod } from "./pod";
import { inPlaceGate } from "./pod-status";
import type { Shape } from "./shape";

/** OpenKruise's `gracePeriodSeconds`. */
const inPlaceGraceMs = 5000;

const isReady = ({ applications, isUpdating }: Pod): boolean => !isUpdating && applications.every((app) => app.isReady);

export class Workload {
  private outdated: Pod[] = [];
  /** The pods that are being updated in place, until OpenKruise sees their new containers. */
  private readonly updating = new Set<Pod>();
  private podCount = 0;
  private revision = 1;

  constructor(
    readonly shape: Shape,
    public replicas: number,
    private readonly cluster: Cluster,
    private readonly random: Random,
  ) {}

  get name(): string {
    return this.shape.name;
  }

  get pods(): Pod[] {
    return this.cluster.pods.filter((pod) => pod.shape === this.shape && !pod.isDeleted && !pod.hasEnded);
  }

  roll(): void {
    this.revision++;
    this.outdated = this.pods;
  }

  reconcile(): void {
    const { pods, cluster, shape } = this;
    this.outdated = this.outdated.filter((pod) => pods.includes(pod));
    for (const pod of this.updating) this.continueUpdate(pod);

    const [next] = this.outdated;
    const wanted = this.replicas + (next && shape.kind === "Deployment" ? 1 : 0);
    for (let count = pods.length; count < wanted; count++) this.createPod();
    for (const pod of pods.slice(wanted)) cluster.deletePod(pod);

    const isSettled = pods.length === wanted && pods.every(isReady) && this.updating.size === 0;
    if (next === undefined || !isSettled || !cluster.canReport(next.node)) return;
    this.outdated.shift();
    if (shape.kind === "CloneSet") this.beginUpdate(next);
    else cluster.deletePod(next);
  }

  private beginUpdate(pod: Pod): void {
    pod.isUpdating = true;
    pod.updatedAt = this.cluster.clock.now;
    this.updating.add(pod);
    this.cluster.setCondition(pod, { type: inPlaceGate, status: "False", reason: "StartInPlaceUpdate" });
  }

  private continueUpdate(pod: Pod): void {
    const { cluster } = this;
    if (pod.hasEnded) this.updating.delete(pod);
    if (!cluster.canReport(pod.node) || cluster.clock.now < (pod.updatedAt ?? 0) + inPlaceGraceMs) return;

    if (pod.isUpdating) {
      pod.isUpdating = false;
      pod.revision = this.revision;
      pod.canRegister = this.random.chance(0.8);
      for (const application of pod.applications) application.shutDown(this.random.pick([250, 3000]));
    } else if (pod.applications.every(({ startedAt }) => startedAt !== undefined)) {
      cluster.setCondition(pod, { type: inPlaceGate, status: "True" });
      this.updating.delete(pod);
    }
  }

  private createPod(): void {
    const { cluster, shape, revision, random } = this;
    const isPortTaken = (node: Node): boolean =>
      shape.isHostNetwork && cluster.pods.some((pod) => pod.node === node && pod.shape.isHostNetwork && !pod.hasEnded);

    const node = random.pick(cluster.nodes.filter((other) => cluster.canReport(other) && !isPortTaken(other)));
    const name = this.chooseName();
    if (node && name !== undefined) cluster.createPod(name, shape, revision, node).canRegister = random.chance(0.95);
  }

  /** A StatefulSet waits until the earlier pod with the name is gone. */
  private chooseName(): string | undefined {
    if (this.shape.kind !== "StatefulSet") return `${this.name}-${++this.podCount}`;

    const names = Array.from({ length: this.replicas }, (_, i) => `${this.name}-${i}`);
    return names.find((name) => !this.cluster.api.get(name));
  }
}
