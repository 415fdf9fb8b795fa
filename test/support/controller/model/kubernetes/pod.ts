/** The true state of a pod and its applications. */
import type { Clock } from "../clock";
import type { Agent } from "../consul/agent";
import { put, ServiceDefinition } from "../consul/agent-api";
import type { ProbeResult } from "../consul/environment";
import type { Shape } from "./shape";

export interface Node {
  readonly ip: string;
  /** One in each datacenter. */
  readonly agents: readonly Agent[];
  /** Who has last registered each instance ID here, and when. The controller cannot see this. */
  readonly registrations: Map<string, { readonly application: Application; readonly at: number }>;
  hasPower: boolean;
  /** Whether its kubelet cannot reach the API server. */
  isPartitioned: boolean;
}

/** Istio rewrites HTTP probes to go through this port of its sidecar. */
export const proxyStatusPort = 15020;

export class Pod {
  readonly applications: readonly Application[];
  readonly createdAt: number;
  /** Empty until it has a sandbox. */
  ip = "";
  /** Every address that it has had, and since when. */
  readonly addresses: { readonly ip: string; readonly since: number }[] = [];
  /** When its containers are stopped. Set once its kubelet knows that it is terminating. */
  stopsAt: number | undefined;
  endedAt: number | undefined;
  /** Whether it has been deleted, although it may still be running. */
  isDeleted = false;
  isDeletedByForce = false;
  /** Whether it is about to be restarted with another image. */
  isUpdating = false;
  /** When its last in-place update began. */
  updatedAt: number | undefined;
  isSidecarUp = true;
  /** False if its token or image is wrong. */
  canRegister = true;
  /** A summary of what the kubelet last reported. */
  lastReport = "";

  constructor(
    readonly name: string,
    readonly uid: string,
    readonly shape: Shape,
    public revision: number,
    readonly node: Node,
    readonly clock: Clock,
  ) {
    this.createdAt = clock.now;
    this.applications = shape.services.map((service) => new Application(this, service));
  }

  get hasEnded(): boolean {
    return this.endedAt !== undefined;
  }

  get isLeaving(): boolean {
    return this.stopsAt !== undefined || this.isUpdating;
  }

  /** It is in a namespace that the controller does not follow. */
  get isForeign(): boolean {
    return this.shape.services.includes("billing");
  }

  /** When it ended, or got another address than this one. */
  getEndAt(address: string): number | undefined {
    return this.addresses[this.addresses.findLastIndex(({ ip }) => ip === address) + 1]?.since ?? this.endedAt;
  }

  advance(): void {
    for (const application of this.applications) application.advance();
    if (this.stopsAt === undefined || this.clock.now < this.stopsAt) return;

    for (const application of this.applications) application.shutDown();
    this.end();
  }

  end(): void {
    for (const application of this.applications) application.exit();
    this.endedAt ??= this.clock.now;
  }

  respond({ protocol, port, pathname }: URL): ProbeResult {
    const hasProxy = this.shape.sidecar === "istio-proxy";
    const isRewritten = hasProxy && Number(port) === proxyStatusPort;
    const application = this.applications.find((other) =>
      isRewritten ? pathname.includes(`/${other.service}/`) : other.port === Number(port),
    );

    if (protocol === "tcp:") return hasProxy || application?.isListening ? "success" : "failure";
    return application?.respond(pathname.includes("/ready")) ?? "failure";
  }
}

/** An `overloaded` one fails its readiness probe, but serves. A `degraded` one sends warnings as heartbeats. */
export type Ailment = "hung" | "overloaded" | "degraded";

const ports: Readonly<Record<string, number>> = { orders: 8080, stock: 8081, billing: 8080 };
const heartbeatMs = 2000;
const failureThreshold = 3;

export class Application {
  readonly port: number;
  /** Undefined unless it is running. */
  startedAt: number | undefined;
  startsAt: number;
  exitedAt: number | undefined;
  runs = 0;
  /** What the kubelet has concluded. */
  isReady = false;
  /** In this run. */
  hasBeenReady = false;
  /** The agents that have accepted the registration of this run. */
  readonly registeredWith = new Set<Agent>();
  private ailment: { readonly name: Ailment; readonly until: number } | undefined;
  private failedProbes = 0;

  constructor(
    readonly pod: Pod,
    readonly service: string,
  ) {
    this.port = ports[service] ?? 0;
    this.startsAt = pod.clock.now + 1000;
  }

  get id(): string {
    const { shape, name, ip } = this.pod;
    return `${this.service}-${shape.kind === "StatefulSet" ? name : ip}`;
  }

  get isListening(): boolean {
    return this.ageMs >= this.pod.shape.listenMs;
  }

  get isServing(): boolean {
    return this.ageMs >= this.pod.shape.warmMs && !this.is("hung");
  }

  private get ageMs(): number {
    return this.pod.clock.now - (this.startedAt ?? Infinity);
  }

  is(name: Ailment): boolean {
    return this.ailment?.name === name && this.pod.clock.now < this.ailment.until;
  }

  afflict(name: Ailment, durationMs: number): void {
    this.ailment = { name, until: this.pod.clock.now + durationMs };
  }

  respond(isReadinessProbe: boolean): ProbeResult {
    if (this.isListening && this.is("hung")) return "timeout";
    return this.isServing && !(isReadinessProbe && this.is("overloaded")) ? "success" : "failure";
  }

  advance(): void {
    const { clock, shape, stopsAt } = this.pod;
    if (this.startedAt === undefined && clock.now >= this.startsAt && stopsAt === undefined) this.start();
    if (this.startedAt === undefined) return;

    if (shape.probeSeconds === 0) this.isReady = true;
    else if (this.ageMs % (shape.probeSeconds * 1000) === 0) this.probe();
    this.hasBeenReady ||= this.isReady;
  }

  /** Handles SIGTERM. */
  shutDown(restartMs = Infinity): void {
    const agents = this.pod.shape.deregistersOnExit ? this.registeredWith : [];
    for (const agent of agents) put(agent, `service/deregister/${this.id}`);
    this.exit(restartMs);
  }

  exit(restartMs = Infinity): void {
    const { now } = this.pod.clock;
    if (this.startedAt !== undefined) this.exitedAt = now;

    this.startedAt = undefined;
    this.startsAt = now + restartMs;
    this.isReady = false;
    this.hasBeenReady = false;
    this.ailment = undefined;
    this.registeredWith.clear();
  }

  private start(): void {
    const { clock, node, canRegister } = this.pod;
    this.startedAt = clock.now;
    this.runs++;
    if (canRegister) for (const agent of node.agents) this.runClient(agent);
  }

  private probe(): void {
    this.failedProbes = this.respond(true) === "success" ? 0 : this.failedProbes + 1;
    if (this.failedProbes === 0) this.isReady = true;
    if (this.failedProbes >= failureThreshold) this.isReady = false;
  }

  /** Like Spring Cloud Consul 5, it registers once per run, and sends heartbeats even while it hangs. */
  private runClient(agent: Agent): void {
    const { startedAt, pod } = this;
    const definition = this.define();
    const isRunning = (): boolean => this.startedAt === startedAt;
    const repeat = (send: () => void): unknown => pod.clock.after(heartbeatMs - (pod.clock.now % heartbeatMs), send);

    const sendHeartbeat = (): void => {
      const path = `check/${this.is("degraded") ? "warn" : "pass"}/service:${this.id}`;
      if (isRunning()) put(agent, path, undefined, () => repeat(sendHeartbeat));
    };
    const register = (): void => {
      if (!isRunning()) return;

      put(agent, "service/register", definition, (status) => {
        if (status !== 200) repeat(register);
        else pod.node.registrations.set(definition.ID, { application: this, at: pod.clock.now });
        if (status !== 200 || !isRunning()) return;

        this.registeredWith.add(agent);
        if (pod.shape.ownCheck === "ttl") sendHeartbeat();
      });
    };
    pod.clock.after(pod.shape.registerMs, register);
  }

  private define(): ServiceDefinition {
    const { ip, shape } = this.pod;
    const http = { HTTP: `http://${ip}:${this.port}/health`, Interval: "10s", Timeout: "2s" };
    const Check = { ttl: { TTL: "20s" }, http, none: undefined }[shape.ownCheck];
    return { ID: this.id, Name: this.service, Address: ip, Port: this.port, Tags: this.listTags(), Check };
  }

  private listTags(): string[] {
    const { shape, name, revision, clock } = this.pod;
    const tags = [...shape.tags];

    if (shape.changingTag === "version") tags.push(`version=${revision}`);
    if (shape.changingTag === "timestamp") tags.push(`timestamp=${clock.now}`);
    if (shape.kind === "StatefulSet" && shape.hasPrimary && name.endsWith("-0")) tags.push("primary");
    return tags;
  }
}
