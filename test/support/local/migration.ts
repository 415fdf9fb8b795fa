import { deepEqual, equal, ok, rejects } from "assert/strict";
import { execFileSync } from "child_process";
import { mkdirSync, renameSync, rmSync } from "fs";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { Api } from "../../../cli/local-cluster/api";
import { Cluster, loopbackConfig } from "../../../cli/local-cluster/supervisor";
import { logToStderr } from "../../../cli/tools/progress";
import { SimulatedRollout } from "../harness/simulated-rollout";
import { deriveAgentNodeId, ports } from "../../../lib/consul/config/node-config";
import { readScript } from "../../../lib/consul/scripts";
import { Application } from "./application";
import { LegacyCluster, LegacyNode } from "./legacy-cluster";
import { createTempDir } from "../runner/temp-dir";

const newServers = ["server-1", "server-2", "server-3"];

type Config = Readonly<Record<string, unknown>>;

export interface MigrationOptions {
  /** The loopback network. Legacy servers start at .1, new servers at .11, and the agents of both at .21. */
  readonly prefix: string;
  readonly servers: readonly string[];
  readonly clients: readonly string[];
  readonly server: Config;
  readonly client: Config;
  /** The configuration of single legacy nodes, by name. */
  readonly nodes?: Readonly<Record<string, Config>>;
  /** Returns the legacy cluster's Consul binary. Defaults to that of the new cluster. */
  readonly consul?: () => Promise<string>;
  /** Stack settings that must match the legacy cluster. */
  readonly settings: Config;
  /** The value of consul:migration, without `servers`. */
  readonly migration: Config;
  /** The legacy cluster's management token, if it has ACLs. */
  readonly management?: string;
}

/** The steps of docs/operations/migration.md, with `SimulatedRollout` in place of `pulumi up`. */
export class Migration {
  readonly directory = createTempDir();
  readonly cluster: Cluster;
  readonly applications: Application[] = [];
  /** Set once the applications can no longer renew their checks, because none has a valid token. */
  applicationsLockedOut = false;
  legacy!: LegacyCluster;
  private rollout!: SimulatedRollout;

  constructor(readonly options: MigrationOptions) {
    const { prefix, clients, settings } = options;
    this.cluster = new Cluster({
      dir: join(this.directory, "new"),
      config: {
        ...loopbackConfig(prefix, 3, clients.length),
        ...toStackConfig(settings),
        ...this.buildJoinConfig(this.legacyAddresses),
      },
    });
  }

  private get legacyServers(): LegacyNode[] {
    const { servers, prefix, nodes } = this.options;
    return servers.map((name, i) => ({ name, address: `${prefix}.${i + 1}`, config: { ...nodes?.[name] } }));
  }

  /** A pod keeps the node ID of the data directory. A local agent derives its ID, so the legacy one gets the same. */
  private get legacyClients(): LegacyNode[] {
    const { clients, prefix, nodes } = this.options;
    return clients.map((name, i) => ({
      name,
      address: `${prefix}.${21 + i}`,
      config: { node_id: deriveAgentNodeId(`agent-${i + 1}`), ...nodes?.[name] },
    }));
  }

  get legacyAddresses(): string[] {
    return this.legacyServers.map(({ address }) => address);
  }

  private buildJoinConfig(servers: readonly string[]): Record<string, string> {
    return toStackConfig({ "consul:migration": { ...this.options.migration, servers } });
  }

  /** Starts the legacy servers. The new cluster is only configured. */
  async startLegacyServers(): Promise<void> {
    const { server, client, consul, management } = this.options;
    // The first two steps run the program and find the Consul binary. They start no nodes.
    for (const step of this.cluster.steps().slice(0, 2)) await step.run(logToStderr);

    this.legacy = new LegacyCluster({
      consul: consul ? await consul() : this.cluster.consul,
      directory: this.directory,
      servers: this.legacyServers,
      clients: this.legacyClients,
      server,
      client,
    });
    for (const { name } of this.legacy.servers) this.legacy.start(name);

    const api = this.legacy.api(this.legacy.servers[0]?.name ?? "", management);
    await this.cluster.waitFor("the legacy servers do not accept writes", () =>
      api.put("kv/user/config/connections", "5"),
    );
  }

  startLegacyClients(): void {
    for (const { name } of this.legacy.clients) this.legacy.start(name);
  }

  /** Starts an instance of the application at each agent address. They run until `stop`. */
  startApplications(name: string, addresses: readonly string[], token?: string): void {
    for (const address of addresses) this.applications.push(new Application(name, address, token));
  }

  /** A server's API. Prefers the legacy management token, the only valid one until a new server leads. */
  get api(): Api {
    const token = this.options.management ?? this.cluster.managementToken;
    if (this.cluster.pid("server-1") !== undefined) return this.cluster.api("server-1", token);
    return this.legacy.api(this.options.servers[0] ?? "", token);
  }

  async listVoters(): Promise<string[]> {
    type Peers = { Servers: { Node: string; Voter: boolean }[] };
    const { Servers } = await this.api.get<Peers>("operator/raft/configuration");
    return Servers.flatMap(({ Node, Voter }) => (Voter ? [Node] : [])).sort();
  }

  /** Runs the new servers with an unreachable join address, and asserts that they elect no leader. */
  async assertNewServersDoNotBootstrap(): Promise<void> {
    await this.cluster.update(this.buildJoinConfig([`${this.options.prefix}.200`]));
    for (const name of newServers) this.cluster.start(name);
    await sleep(6000);

    for (const name of newServers) {
      equal(await this.cluster.api(name, null).get("status/leader"), "", `${name} has a leader`);
      await this.cluster.stopNode(name);
    }

    await this.cluster.update(this.buildJoinConfig(this.legacyAddresses));
  }

  /** Simulates the first `pulumi up`, which creates the new servers and waits until they are healthy. */
  async joinNewServers(): Promise<void> {
    for (const name of newServers) this.cluster.start(name);
    await this.cluster.waitFor("not all servers are voters", async () =>
      deepEqual(await this.listVoters(), [...this.options.servers, ...newServers].sort()),
    );

    this.rollout = new SimulatedRollout(this.cluster);
    await this.up({});
  }

  /** Asserts that a killed instance disappears from service discovery once its TTL check expires. */
  async assertDeadInstanceExpires(token?: string): Promise<void> {
    const { address } = this.legacy.clients[0] ?? { address: "" };
    const shipping = new Application("shipping", address, token);
    const listInstances = () =>
      new Api(`http://${address}:${ports.http}`, token).get<unknown[]>("health/service/shipping?passing");
    await this.cluster.waitFor("shipping is not discoverable", async () => equal((await listInstances()).length, 1));

    await shipping.kill();

    await this.cluster.waitFor("the dead instance is still served", async () =>
      equal((await listInstances()).length, 0),
    );
  }

  async assertNoWritesLost(): Promise<void> {
    for (const application of this.applications) {
      const lost = await this.cluster.waitFor("cannot read the keys", () => application.findLostWrites(this.api));
      deepEqual(lost, []);
    }
  }

  /** Asserts that every application can write now, and that no acknowledged write has been lost. */
  async assertWritable(): Promise<void> {
    const since = Date.now();
    await this.cluster.waitFor("not every application can write", () => {
      ok(this.applications.every(({ writeTimes }) => (writeTimes.at(-1) ?? 0) > since));
      return Promise.resolve();
    });
    await this.assertNoWritesLost();
  }

  /** Summarizes the writes after a point in time. */
  describeWrites(since = 0): string {
    const times = this.applications.map(({ writeTimes }) => writeTimes.filter((time) => time >= since));
    const all = times.flat().sort((a, b) => a - b);
    const gaps = `${findLongestGap(all)} s, ${Math.max(...times.map(findLongestGap))} s for one application`;
    return `${all.length} writes acknowledged; longest gap ${gaps}`;
  }

  /** Returns the requests that ACLs have denied since the last call. */
  takeDeniedRequests(): string[] {
    return this.applications.flatMap((application) => application.refused.splice(0));
  }

  /** Returns the DNS lookups that have found nothing since the last call. */
  takeFailedLookups(): string[] {
    return this.applications.flatMap((application) => application.missed.splice(0));
  }

  /** Runs `consul leave` on the legacy servers, one at a time. */
  async removeLegacyServers(): Promise<void> {
    for (const { name } of this.legacy.servers) {
      if (!this.legacy.isRunning(name)) continue;

      await this.legacy.leave(name, this.options.management);
      await this.cluster.waitFor(`${name} is still a Raft peer`, async () =>
        ok(!(await this.listVoters()).includes(name)),
      );
      await this.waitUntilHealthy();
    }
  }

  waitUntilHealthy(): Promise<void> {
    return this.cluster.waitFor("not every server is a healthy voter", async () => {
      type Health = { Healthy: boolean; Servers: { Healthy: boolean; Voter: boolean }[] };
      const { Servers } = await this.api.get<Health>("operator/autopilot/health");
      ok(Servers.length >= 3 && Servers.every(({ Healthy, Voter }) => Healthy && Voter));
    });
  }

  /** Replaces a legacy agent with a new one that keeps its data directory, as consul:agents.hostDataPath does. */
  async replaceAgent(index: number): Promise<void> {
    const client = this.legacy.clients[index];
    if (!client) throw new Error(`no legacy client at index ${index}`);
    const node = `agent-${index + 1}`;

    this.setAgentRestarting(client.address, true);
    // SIGTERM makes an agent leave. That ends its sessions, but frees its node ID for another name.
    await this.legacy.stopNode(client.name, client.name === node ? "SIGKILL" : "SIGTERM");

    const dataDir = join(this.cluster.dir, node, "data");
    mkdirSync(join(this.cluster.dir, node), { recursive: true });
    renameSync(this.legacy.getDataDir(client.name), dataDir);
    execFileSync("sh", ["-c", readScript("host/agent-pod/legacy-checks.sh"), "legacy-checks.sh", dataDir]);

    this.cluster.start(node);
    await this.waitForAgent(client.address);
  }

  /** The rollback of `replaceAgent`. */
  async restoreAgent(index: number): Promise<void> {
    const client = this.legacy.clients[index];
    if (!client) throw new Error(`no legacy client at index ${index}`);
    const node = `agent-${index + 1}`;

    this.setAgentRestarting(client.address, true);
    if (client.name !== node) {
      await this.cluster
        .api(node)
        .leave()
        .catch(() => undefined);
    }
    await this.cluster.stopNode(node);
    renameSync(join(this.cluster.dir, node, "data"), this.legacy.getDataDir(client.name));

    this.startLegacyNode(client.name);
    await this.waitForAgent(client.address);
  }

  /** Starts a legacy node that has the new servers in its retry_join. */
  startLegacyNode(name: string): void {
    const newAddresses = newServers.map((server) => this.cluster.node(server).address);
    this.legacy.start(name, { retry_join: [...this.legacyAddresses, ...newAddresses] });
  }

  /** The rollback of `removeLegacyServers`. */
  async restoreLegacyServers(): Promise<void> {
    for (const { name } of this.legacy.servers) {
      this.startLegacyNode(name);
      await this.cluster.waitFor(`${name} is not a voter`, async () => ok((await this.listVoters()).includes(name)));
    }
  }

  /** The rollback of `joinNewServers`. */
  async removeNewServers(): Promise<void> {
    for (const name of [...newServers].reverse()) {
      await this.waitUntilHealthy();
      // The node may exit before it responds.
      await this.cluster
        .api(name, this.options.management)
        .leave()
        .catch(() => undefined);
      await this.cluster.stopNode(name);
      await this.cluster.waitFor(`${name} is still a Raft peer`, async () =>
        ok(!(await this.listVoters()).includes(name)),
      );
    }
  }

  /** Asserts that `up` rejects a change with this message, and changes no server. */
  async assertRejected(change: Config, message: RegExp): Promise<void> {
    const applied = [...this.rollout.cloud.applied];
    await rejects(this.up(change), message);
    deepEqual(this.rollout.cloud.applied, applied);
  }

  /** Applications expect errors while their own agent restarts, and do not record them. */
  private setAgentRestarting(address: string, isRestarting: boolean): void {
    for (const application of this.applications) {
      if (application.address === address) application.agentRestarting = isRestarting;
    }
  }

  /** Waits until the agent knows the leader and returns every instance of the services on its node. */
  private async waitForAgent(address: string): Promise<void> {
    const agent = new Api(`http://${address}:${ports.http}`);
    const localApplications = this.applicationsLockedOut
      ? []
      : this.applications.filter((application) => application.address === address);

    await this.cluster.waitFor(`the agent at ${address} has not recovered`, async () => {
      ok(await agent.get<string>("status/leader"));
      for (const name of new Set(localApplications.map((application) => application.name))) {
        const found = await agent.get<unknown[]>(`health/service/${name}?passing`);
        deepEqual(found.length, this.applications.filter((application) => application.name === name).length, name);
      }
    });
    this.setAgentRestarting(address, false);
  }

  /** Simulates `pulumi up` with changed settings. */
  async up(change: Config): Promise<void> {
    let restartingAddress: string | undefined;
    await this.rollout.up(toStackConfig(change), async (node) => {
      if (restartingAddress !== undefined) await this.waitForAgent(restartingAddress);
      restartingAddress = node.startsWith("agent") ? this.cluster.node(node).address : undefined;
      if (restartingAddress !== undefined) this.setAgentRestarting(restartingAddress, true);
    });
    if (restartingAddress !== undefined) await this.waitForAgent(restartingAddress);
  }

  async stop(): Promise<void> {
    await Promise.all(this.applications.map((application) => application.kill()));
    await this.legacy.stop();
    await this.cluster.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** In seconds. */
function findLongestGap(times: readonly number[]): number {
  const gaps = times.slice(1).map((time, i) => time - (times[i] ?? time));
  return Math.round(Math.max(0, ...gaps) / 100) / 10;
}

/** Serializes settings as for `pulumi up --config`. An undefined value removes the setting. */
function toStackConfig(settings: Config): Record<string, string> {
  const serialize = (value: unknown) => (typeof value === "string" ? value : JSON.stringify(value));
  return Object.fromEntries(Object.entries(settings).map(([key, value]) => [key, serialize(value)]));
}
