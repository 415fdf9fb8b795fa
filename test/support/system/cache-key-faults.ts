/** Writes keys through other nodes and reads them through agent-1's cache, while servers fail and return. */
import assert from "assert/strict";
import fc from "fast-check";
import { setTimeout as sleep } from "timers/promises";
import { Api, ApiError, Member } from "../../../cli/local-cluster/api";
import type { Cluster } from "../../../cli/local-cluster/supervisor";
import { ports } from "../../../lib/consul/config/node-config";
import { memberStatus } from "../../../lib/consul/members";
import { elementAt, eventually, listNodeNames } from "../harness/health";
import { LoadGenerator } from "../harness/load";
import { Read, ReadShape, readShapes, ServerSample } from "./cache-key-history";
import { callCache } from "./node-cache";

interface Fault {
  readonly action: "kill" | "pause" | "stop";
  /** 0 is the leader at the start of the incident. */
  readonly server: number;
  /** Until the next fault, or until the servers return. */
  readonly delayMs: number;
}

interface Plan {
  /** Faults that overlap. */
  readonly faults: readonly Fault[];
  /** Each reads a folder that many folders before the next one to be created. */
  readonly reads: readonly { readonly age: number; readonly shape: ReadShape }[];
}

const versionsPerFolder = 3;
const writeIntervalMs = 60;
const readIntervalMs = 40;

/** Most incidents hit the leader, and half of them take quorum. Gossip notices only the longest. */
export async function generatePlan(seed: number): Promise<Plan> {
  const action = fc.constantFrom("kill", "kill", "pause", "stop");
  const delayMs = fc.constantFrom(0, 0, 500, 1500, 4000, 4000, 12_000);
  const servers = fc.constantFrom([0], [0], [0], [1], [0, 1], [1, 0], [1, 2], [1, 0, 2]);
  const faults = servers.chain((order) =>
    fc.tuple(...order.map((server) => fc.record({ action, server: fc.constant(server), delayMs }))),
  );
  const read = fc.record({ age: fc.constantFrom(0, 1, 1, 2, 2, 3, 5, 8), shape: fc.constantFrom(...readShapes) });

  const plan = fc.record({ faults, reads: fc.array(read, { minLength: 200, maxLength: 200 }) });
  return elementAt(await fc.sample<Plan>(plan, { seed, numRuns: 1, plugins: [fc.unbiased()] }));
}

/** Every shape shows the version: as the number in a key's name, or as the value of `data`. */
function parseVersion(shape: ReadShape, status: number | undefined, body: string): number | undefined {
  if (status === 404) return 0;
  if (status !== 200) return undefined;
  if (shape === "data?raw") return Number(body);
  if (shape === "data") return Number(atob(elementAt(JSON.parse(body) as { Value: string }[]).Value));
  return Math.max(0, ...[...body.matchAll(/\/key-(\d+)"/g)].map(([, version]) => Number(version)));
}

function buildTransaction(folder: string, version: number): object[] {
  const Value = btoa(String(version));
  return [
    // A write that has timed out can still be applied. This keeps it from undoing a later one.
    { Verb: "cas", Key: `written/${folder}${version}`, Index: 0 },
    { Verb: "set", Key: `${folder}data`, Value },
    { Verb: "set", Key: `${folder}key-${version}`, Value },
    { Verb: "delete", Key: `${folder}key-${version - 2}` },
  ].map((KV) => ({ KV }));
}

export class KeyHistory {
  readonly reads: Read[] = [];
  readonly samples: ServerSample[] = [];

  private readonly servers: readonly string[];
  private readonly failed = new Map<string, Fault["action"]>();
  private acknowledgedWrites = 0;

  /** @param token may read the keys */
  constructor(
    private readonly cluster: Cluster,
    private readonly token: string,
    private readonly seed: number,
    readonly plan: Plan,
  ) {
    this.servers = listNodeNames(cluster, "server");
  }

  async record(): Promise<void> {
    const reader = new LoadGenerator(readIntervalMs, (count) => this.read(count));
    const traffic = [
      reader,
      new LoadGenerator(writeIntervalMs, (count) => this.write(count), { clients: 1 }),
      new LoadGenerator(200, () => this.sampleServers(), { clients: 1 }),
    ];

    try {
      await this.waitForWrites(15);
      await this.injectFaults();
      await this.waitForWrites(3);
    } finally {
      await Promise.all(traffic.map((generator) => generator.stop()));
    }
    assert.equal(reader.stats().error, "", "an answer cannot be parsed");
    await this.cluster.waitUntilReady();
  }

  private async waitForWrites(count: number): Promise<void> {
    const target = this.acknowledgedWrites + count;
    await eventually("no write is acknowledged", () => {
      if (this.acknowledgedWrites < target) throw new Error(`${target - this.acknowledgedWrites} remain`);
    });
  }

  private async injectFaults(): Promise<void> {
    const { cluster } = this;
    const leader = await cluster.waitForLeader();
    const order = [leader, ...this.servers.filter((name) => name !== leader)];

    try {
      for (const { action, server, delayMs } of this.plan.faults) {
        const name = elementAt(order, server);
        this.failed.set(name, action);
        if (this.failed.size > 1) this.samples.push({ time: Date.now(), hasMajority: false, hasLeader: false });

        if (action === "pause") cluster.pause(name);
        else await cluster.stopNode(name, action === "kill" ? "SIGKILL" : "SIGTERM");
        await sleep(delayMs);
      }
    } finally {
      for (const [name, action] of this.failed) {
        if (action === "pause") cluster.resume(name);
        else cluster.start(name);
      }
      this.failed.clear();
    }
  }

  private connect(node: string, timeoutMs: number): Api {
    return new Api(`http://${this.cluster.node(node).address}:${ports.http}`, this.cluster.managementToken, timeoutMs);
  }

  private getFolder(number: number): string {
    return `config/seed-${this.seed}/${number}/`;
  }

  /** Repeats a write until it is acknowledged, each time through another node. */
  private async write(count: number): Promise<void> {
    const nodes = ["agent-2", ...this.servers.filter((name) => !this.failed.has(name))];
    const folder = this.getFolder(Math.floor(this.acknowledgedWrites / versionsPerFolder));
    const transaction = buildTransaction(folder, (this.acknowledgedWrites % versionsPerFolder) + 1);

    try {
      await this.connect(elementAt(nodes, count % nodes.length), 1000).put("txn", transaction);
    } catch (error) {
      const wasApplied = error instanceof ApiError && error.body.includes("index is stale");
      if (!wasApplied) throw error;
    }
    this.acknowledgedWrites++;
  }

  private async read(count: number): Promise<void> {
    const { age, shape } = elementAt(this.plan.reads, count % this.plan.reads.length);
    const number = Math.max(0, Math.floor(this.acknowledgedWrites / versionsPerFolder) + 1 - age);
    const folder = this.getFolder(number);
    const acknowledged = Math.min(versionsPerFolder, Math.max(0, this.acknowledgedWrites - number * versionsPerFolder));
    const atSurvivor = await this.readAtSurvivor(folder);

    const startedAt = Date.now();
    const options = { headers: { "X-Consul-Token": this.token }, signal: AbortSignal.timeout(20_000) };
    const address = this.cluster.node("agent-1").address;
    const reply = await callCache(address, `/v1/kv/${folder}${shape}`, options).catch(() => undefined);

    const answer = { version: parseVersion(shape, reply?.status, String(reply?.body)), isStale: !!reply?.isStale };
    // It counts only if it was still the only server when the cache answered.
    const survivor = {
      atSurvivor: this.failed.size === 2 ? atSurvivor : 0,
      hasHungServer: [...this.failed.values()].includes("pause"),
    };
    this.reads.push({ folder, shape, startedAt, endedAt: Date.now(), acknowledged, ...survivor, ...answer });
  }

  private async readAtSurvivor(folder: string): Promise<number> {
    const running = this.servers.filter((name) => !this.failed.has(name));
    if (running.length !== 1) return 0;

    const version = this.connect(elementAt(running), 500).get(`kv/${folder}data?raw&stale`);
    return Number(await version.catch(() => 0));
  }

  private async sampleServers(): Promise<void> {
    const members = await this.connect("agent-1", 500)
      .get<Member[]>("agent/members")
      .catch(() => []);
    const known = members.filter(({ Name, Status }) => this.servers.includes(Name) && Status === memberStatus.alive);

    const running = known.filter(({ Name }) => !this.failed.has(Name));
    const replies = await Promise.allSettled(running.map(({ Name }) => this.connect(Name, 500).get("status/leader")));
    const leaders = replies.flatMap((reply) => (reply.status === "fulfilled" ? [reply.value] : []));

    this.samples.push({ time: Date.now(), hasMajority: leaders.length > 1, hasLeader: leaders.some(Boolean) });
  }
}
