import { deepEqual, equal, ok } from "assert/strict";
import { mkdirSync, mkdtempSync, renameSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { Api } from "../../../cli/local-cluster/api";
import { Cluster, loopbackConfig } from "../../../cli/local-cluster/supervisor";
import { logToStderr } from "../../../cli/tools/progress";
import { SimulatedRollout } from "../../../hack/harness/simulated-rollout";
import { ports } from "../../../lib/consul/config";
import { Application } from "./application";
import { HandMade, HandMadeOptions } from "./legacy-cluster";

const ours = ["server-1", "server-2", "server-3"];

type Config = Readonly<Record<string, unknown>>;

export interface MoveOptions {
  /** The network on loopback: hand-made servers from .1 on, ours from .11 on; agents of both from .21 on. */
  readonly prefix: string;
  readonly servers: readonly string[];
  readonly clients: readonly string[];
  readonly server: Config;
  readonly client: Config;
  /** The consul of the hand-made cluster; ours unless given. */
  readonly consul?: () => Promise<string>;
  /** Settings of this program that the hand-made cluster asks for. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** What is said of the hand-made cluster in consul:migration, but for its servers. */
  readonly migration: Readonly<Record<string, unknown>>;
  /** A token for everything in the hand-made cluster, where it has ACLs. */
  readonly management?: string;
}

/** A hand-made cluster on its way to this program's: docs/migration.md, with what `pulumi up` does by hack/harness/simulated-rollout.ts. */
export class MovingIn {
  readonly directory = mkdtempSync(join(tmpdir(), "consul-migration-"));
  readonly cluster: Cluster;
  readonly applications: Application[] = [];
  /** Whether applications can renew nothing any more, since none has a token that is valid. */
  cutOff = false;
  old!: HandMade;
  private rollout!: SimulatedRollout;

  constructor(readonly options: MoveOptions) {
    const { prefix, clients, migration, settings } = options;
    const config = {
      ...settings,
      "consul:migration": { ...migration, servers: this.oldServers.map((s) => s.address) },
    };
    this.cluster = new Cluster({
      dir: join(this.directory, "new"),
      config: { ...loopbackConfig(prefix, 3, clients.length), ...texts(config) },
    });
  }

  private get oldServers() {
    return this.options.servers.map((name, i) => ({ name, address: `${this.options.prefix}.${i + 1}` }));
  }

  /** Starts the hand-made cluster; of ours there is nothing but its description. */
  async begin(): Promise<void> {
    const { prefix, clients, server, client, consul, management } = this.options;
    // The program and Consul itself; nothing is started yet.
    for (const step of this.cluster.steps().slice(0, 2)) await step.run(logToStderr);
    const nodes: Pick<HandMadeOptions, "servers" | "clients"> = {
      servers: this.oldServers,
      clients: clients.map((name, i) => ({ name, address: `${prefix}.${21 + i}` })),
    };
    this.old = new HandMade({
      ...{ ...nodes, server, client, directory: this.directory },
      consul: consul ? await consul() : this.cluster.consul,
    });
    for (const { name } of this.old.servers) this.old.start(name);
    await this.cluster.waitFor("the hand-made servers take no key", () =>
      this.oldApi(0, management).put("kv/user/config/connections", "5"),
    );
  }

  startClients(): void {
    for (const { name } of this.old.clients) this.old.start(name);
  }

  oldApi(i = 0, token?: string): Api {
    return this.old.api(this.old.servers[i]?.name ?? "", token);
  }

  /** An application at each of these addresses, which goes on from here. */
  runs(name: string, addresses: readonly string[], token?: string): void {
    for (const address of addresses) this.applications.push(new Application(name, address, token));
  }

  /** Ours, with the old management token where the hand-made cluster has one: there is no other before one of ours leads. */
  get api(): Api {
    return this.cluster.api("server-1", this.options.management ?? this.cluster.managementToken);
  }

  async voters(): Promise<string[]> {
    type Peers = { Servers: { Node: string; Voter: boolean }[] };
    const { Servers } = await this.api.get<Peers>("operator/raft/configuration");
    return Servers.flatMap(({ Node, Voter }) => (Voter ? [Node] : [])).sort();
  }

  /** Ours run without reaching the old servers. */
  async waits(): Promise<void> {
    const migration = this.options.migration;
    await this.cluster.update(texts({ "consul:migration": { ...migration, servers: [`${this.options.prefix}.200`] } }));
    for (const name of ours) this.cluster.start(name);
    await sleep(6000);
    for (const name of ours) {
      equal(await this.cluster.api(name, null).get("status/leader"), "", `${name} knows a leader`);
      await this.cluster.stopNode(name);
    }
    await this.cluster.update(
      texts({ "consul:migration": { ...migration, servers: this.oldServers.map((s) => s.address) } }),
    );
  }

  /** The first `up`: our servers are made, and `up` waits until they are well. */
  async join(): Promise<void> {
    for (const name of ours) this.cluster.start(name);
    await this.cluster.waitFor("not all are voters", async () =>
      deepEqual(await this.voters(), [...this.options.servers, ...ours].sort()),
    );
    this.rollout = new SimulatedRollout(this.cluster);
    await this.up({});
  }

  /** An instance whose process is killed is out of discovery once its check has run out. */
  async forgetsTheDead(token?: string): Promise<void> {
    const { address } = this.old.clients[0] ?? { address: "" };
    const shipping = new Application("shipping", address, token);
    const instances = () =>
      new Api(`http://${address}:${ports.http}`, token).get<unknown[]>("health/service/shipping?passing");
    await this.cluster.waitFor("shipping is not found", async () => equal((await instances()).length, 1));
    await shipping.kill();
    await this.cluster.waitFor("a dead instance is found", async () => equal((await instances()).length, 0));
  }

  /** Every write that was acknowledged is there. */
  async keptAll(): Promise<void> {
    for (const one of this.applications) deepEqual(await one.lost(this.api), []);
  }

  /** What applications have met since the last time. */
  met(what: "refused" | "missed" | "failed"): string[] {
    return this.applications.flatMap((one) => one[what].splice(0));
  }

  /** `consul leave` on one old server after another. */
  async leave(): Promise<void> {
    for (const { name } of this.old.servers) {
      if (!this.old.runs(name)) continue;
      await this.old.leave(name, this.options.management);
      await this.cluster.waitFor(`${name} is still in raft`, async () => ok(!(await this.voters()).includes(name)));
      await this.well();
    }
  }

  well(): Promise<void> {
    return this.cluster.waitFor("not every server is a healthy voter", async () => {
      type Health = { Healthy: boolean; Servers: { Healthy: boolean; Voter: boolean }[] };
      const { Servers } = await this.api.get<Health>("operator/autopilot/health");
      ok(Servers.length >= 3 && Servers.every(({ Healthy, Voter }) => Healthy && Voter));
    });
  }

  /** The agent of a node is replaced by ours, with its data, as consul:agents.hostDataPath has it. */
  async replace(i: number): Promise<void> {
    const [client, node] = [this.old.clients[i], `agent-${i + 1}`];
    if (!client) throw new Error(`there is no client ${i}`);
    this.rest(client.address, true);
    await this.old.end(client.name);
    mkdirSync(join(this.cluster.dir, node), { recursive: true });
    renameSync(this.old.dataOf(client.name), join(this.cluster.dir, node, "data"));
    this.cluster.start(node);
    await this.back(client.address);
  }

  private rest(address: string, resting: boolean): void {
    for (const one of this.applications) if (one.address === address) one.resting = resting;
  }

  private async back(address: string): Promise<void> {
    const own = this.applications.filter((one) => !this.cutOff && one.address === address);
    await this.cluster.waitFor(`the agent at ${address} is not back`, async () => {
      ok(await new Api(`http://${address}:${ports.http}`).get<string>("status/leader"));
      for (const name of new Set(own.map((one) => one.name))) {
        const found = await new Api(`http://${address}:${ports.http}`).get<unknown[]>(`health/service/${name}?passing`);
        deepEqual(found.length, this.applications.filter((one) => one.name === name).length, name);
      }
    });
    this.rest(address, false);
  }

  /** `pulumi up` with other settings. */
  async up(change: Readonly<Record<string, unknown>>): Promise<void> {
    let last: string | undefined;
    await this.rollout.up(texts(change), async (node) => {
      if (last !== undefined) await this.back(last);
      last = node.startsWith("agent") ? this.cluster.node(node).address : undefined;
      if (last !== undefined) this.rest(last, true);
    });
    if (last !== undefined) await this.back(last);
  }

  async end(): Promise<void> {
    await Promise.all(this.applications.map((one) => one.kill()));
    await this.old.stop();
    await this.cluster.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Settings as `pulumi up --config` would have them; undefined takes one away. */
function texts(settings: Readonly<Record<string, unknown>>): Record<string, string> {
  const text = (value: unknown) => (typeof value === "string" ? value : JSON.stringify(value));
  return Object.fromEntries(Object.entries(settings).map(([key, value]) => [key, text(value)]));
}
