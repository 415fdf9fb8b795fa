import { equal, ok } from "assert/strict";
import { mkdirSync, rmSync } from "fs";
import { join } from "path";
import { Cluster, loopbackConfig, startCluster } from "../../../../cli/local-cluster/supervisor";
import { buildAppRules, buildGrantObjects } from "../../../../lib/consul/acl/applications";
import { httpGet } from "../app-pod";
import { Capability, ConformingExample, Instance, Launcher } from "./example";
import { createTempDir } from "../../runner/temp-dir";

export const service = "orders";
export const initialGreeting = "hello from the configuration";
export const servers = ["server-1", "server-2", "server-3"];

export const tokens = {
  orders: "0de50000-0000-4000-8000-0000000000c1",
  /** Can read the same configuration, but register only another service. */
  otherService: "0de50000-0000-4000-8000-0000000000c2",
};

interface StartOptions {
  /** Defaults to agent-1. */
  readonly agentName?: string;
  /** The address of a proxy for that agent. */
  readonly proxy?: string;
  /** Defaults to an unused address. */
  readonly pod?: string;
  readonly token?: string;
}

interface HealthEntry {
  readonly Service: { readonly ID: string; readonly Address: string; readonly Port: number };
  readonly Node: { readonly Address: string };
}

/** Prints how long ago something started. Durations depend on the host, so no test asserts them. */
export function printDuration(what: string, startedAt: number): void {
  console.log(`        ${what}: ${((Date.now() - startedAt) / 1000).toFixed(1)} s`);
}

/** The cluster that all tests of one example share, and the instances that they start. */
export class Fixture {
  /** Every instance that was started, including stopped ones. */
  readonly instances: Instance[] = [];
  private running: { cluster: Cluster; launch: Launcher } | undefined;
  private directory = "";
  private shared: Instance | undefined;
  private lastOctet = 100;

  constructor(readonly example: ConformingExample) {}

  get cluster(): Cluster {
    ok(this.running, "the cluster has not started");
    return this.running.cluster;
  }

  get probes(): { liveness: string; readiness: string } {
    return this.example.probes ?? { liveness: "/health/live", readiness: "/health/ready" };
  }

  has(capability: Capability): boolean {
    return this.example.capabilities.includes(capability);
  }

  async setUp(): Promise<void> {
    const launch = await this.example.prepare();
    this.directory = createTempDir();
    const config = loopbackConfig(this.example.prefix, servers.length, 2);
    this.running = { launch, cluster: await startCluster({ dir: join(this.directory, "cluster"), config }) };

    const kv = { read: ["config/application/", "config/application,", "config/orders/", "config/orders,"], write: [] };
    const grants = [
      { name: service, rules: buildAppRules({ services: [service], kv }), secrets: [tokens.orders] },
      { name: "other", rules: buildAppRules({ services: ["other"], kv }), secrets: [tokens.otherService] },
    ];
    await this.cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "test" }, grants));

    // An agent caches "token not found" for 30 s, so no instance may start before every server has the tokens.
    await this.writeConfiguration(`greeting: ${initialGreeting}\n`);
    for (const name of servers) {
      await this.waitFor(`${name} is behind`, () => this.cluster.api(name).get(`kv/${this.key}?stale`));
    }
  }

  /** Kills the instances that a test started, except for the shared one, and starts the nodes that it left stopped. */
  async reset(): Promise<void> {
    if (!this.running) return;
    for (const instance of this.instances) {
      if (instance !== this.shared) await instance.process.stop("SIGKILL");
    }
    await this.startStoppedNodes();
  }

  async tearDown(): Promise<void> {
    for (const instance of this.instances) await instance.process.stop("SIGKILL");
    await this.running?.cluster.stop();
    if (this.directory !== "") rmSync(this.directory, { recursive: true, force: true });
  }

  async startStoppedNodes(): Promise<void> {
    const stopped = this.cluster.nodes.filter(({ name }) => this.cluster.pid(name) === undefined);
    for (const { name } of stopped) this.cluster.start(name);
    if (stopped.length > 0) await this.cluster.waitUntilReady();
  }

  allocateAddress(): string {
    return `${this.example.prefix}.${++this.lastOctet}`;
  }

  start(options: StartOptions = {}): Instance {
    ok(this.running, "the cluster has not started");
    const { agentName = "agent-1", proxy, pod = this.allocateAddress(), token = tokens.orders } = options;
    const agent = this.cluster.node(agentName).address;
    const directory = join(this.directory, pod);
    mkdirSync(directory, { recursive: true });

    const instance = this.running.launch({ agent, node: proxy ?? agent, pod, token, directory });
    this.instances.push(instance);
    return instance;
  }

  /** Returns a healthy instance on agent-1 that keeps running between tests. */
  async getSharedInstance(): Promise<Instance> {
    this.shared ??= this.start();
    await this.waitUntilServing(this.shared);
    return this.shared;
  }

  waitFor<T>(problem: string, attempt: () => Promise<T>): Promise<T> {
    return this.cluster.waitFor(problem, attempt, 180);
  }

  /** Whether a client on another node finds the instance. */
  async isDiscoverable(instance: Instance): Promise<boolean> {
    const entries = await this.cluster
      .api("agent-2", null)
      .get<HealthEntry[]>(`health/service/${service}?passing&consistent`);
    return entries.some((entry) => isEntryOf(instance, entry));
  }

  /** Returns the instance's service ID, or undefined if it is not registered with agent-1. */
  async findServiceId(instance: Instance): Promise<string | undefined> {
    const services = await this.cluster.api("agent-1").get<Record<string, HealthEntry["Service"]>>("agent/services");
    const Node = { Address: this.cluster.node("agent-1").address };
    return Object.values(services).find((Service) => isEntryOf(instance, { Service, Node }))?.ID;
  }

  /** Waits until the instance is discoverable and, if it has a readiness probe, ready. */
  async waitUntilServing(instance: Instance): Promise<void> {
    await this.waitFor("the instance is not serving", async () => {
      ok(await this.isDiscoverable(instance), "not discoverable");
      if (this.has("server")) ok(await this.isReady(instance), "not ready");
    });
  }

  async waitUntilUndiscoverable(instance: Instance): Promise<void> {
    await this.waitFor("the instance is still discoverable", async () => ok(!(await this.isDiscoverable(instance))));
  }

  /** Sets the instance's check to warning, and waits until a heartbeat has made it pass again. */
  async waitForHeartbeat(instance: Instance): Promise<void> {
    const agent = this.cluster.api("agent-1");
    const checkId = `service:${String(await this.findServiceId(instance))}`;
    await agent.put(`agent/check/warn/${checkId}`);

    await this.waitFor("the instance sends no heartbeats", async () => {
      const checks = await agent.get<Record<string, { Status: string }>>("agent/checks");
      equal(checks[checkId]?.Status, "passing");
    });
  }

  async isReady({ address }: Instance): Promise<boolean> {
    const response = await httpGet(address, this.probes.readiness).catch(() => undefined);
    return response?.status === 200;
  }

  async fetchGreeting({ address }: Instance): Promise<string> {
    const { status, body } = await httpGet(address, "/");
    equal(status, 200, body);
    return (JSON.parse(body) as { greeting: string }).greeting;
  }

  async writeConfiguration(value: string): Promise<void> {
    await this.waitFor("cannot write the key", () => this.cluster.api("agent-2").put(`kv/${this.key}`, value));
  }

  private get key(): string {
    return this.example.key ?? `config/${service}/data`;
  }
}

function isEntryOf({ address, port }: Instance, { Service, Node }: HealthEntry): boolean {
  return (Service.Address === "" ? Node.Address : Service.Address) === address && Service.Port === port;
}
