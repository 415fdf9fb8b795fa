import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, notEqual } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { Resolver } from "../../../cli/local-cluster/dns";
import { Cluster, ClusterOptions, loopbackConfig, startCluster } from "../../../cli/local-cluster/supervisor";
import { logToStderr } from "../../../cli/tools/progress";
import { eventually } from "../../../hack/harness/health";
import { LoadGenerator, lookUpWithRetry } from "../../../hack/harness/load";
import { SimulatedRollout } from "../../../hack/harness/simulated-rollout";

/** Clients that write, each one key after another. */
const writers = 4;
/** Seconds in which a write is acknowledged where its client tries again. An election takes a few. */
const patience = 60;

/** Clients that write and look up through the agents all the time, each at an agent that is not being restarted. */
class Load {
  private readonly resolver = new Resolver();
  private readonly acknowledged = new Map<string, string>();
  private readonly times: number[] = [];
  /** Requests over HTTP that were under way at a server when it stopped, and were sent again: more on a busy machine. */
  private readonly again = { writes: 0, lookups: 0 };
  private readonly began = Date.now();
  private ending = false;
  private readonly writes: Promise<PromiseSettledResult<void>[]>;
  private readonly streams: Record<"lookups" | "dns", LoadGenerator>;

  constructor(
    private readonly cluster: Cluster,
    private readonly rollout: SimulatedRollout,
  ) {
    this.writes = Promise.allSettled(Array.from({ length: writers }, (_, writer) => this.write(writer)));
    this.streams = {
      lookups: new LoadGenerator(50, (turn) => this.find(turn)),
      dns: new LoadGenerator(50, async (turn) => {
        const address = cluster.node(this.agent(turn)).address;
        notEqual((await this.resolver.addresses(address, "web.service.consul")).length, 0, "the name is not there");
      }),
    };
  }

  private agent(turn: number): string {
    const running = this.cluster.runningNodes.filter(
      ({ role, name }) => role === "agent" && name !== this.rollout.restartingAgent,
    );
    const agents = running.map(({ name }) => name);
    return agents[turn % agents.length] ?? "";
  }

  private async write(writer: number): Promise<void> {
    for (let turn = writer; !this.ending; turn += writers) {
      const key = `operations/${this.began}/${turn}`;
      let tries = 0;
      const put = () => this.cluster.api(this.agent(turn + tries++)).put(`kv/${key}`, String(turn));
      equal(await eventually(`${key} is not acknowledged`, put, patience), true);
      this.acknowledged.set(key, String(turn));
      this.times.push(Date.now());
      if (tries > 1) this.again.writes += 1;
      await sleep(100);
    }
  }

  private async find(turn: number): Promise<void> {
    const ask = () => this.cluster.api(this.agent(turn), null).get<object[]>("health/service/web?passing");
    if ((await lookUpWithRetry(ask)) > 1) this.again.lookups += 1;
  }

  /**
   * Ends it.
   * @returns one line of what clients saw
   * @throws where a lookup failed, or a write was not acknowledged in time, or was and is not there
   */
  async end(): Promise<string> {
    this.ending = true;
    const { lookups, dns } = this.streams;
    const [written, found, resolved] = [await this.writes, await lookups.stop(), await dns.stop()];
    this.resolver.close();
    deepEqual([found.failed, found.error, resolved.failed, resolved.error], [0, "", 0, ""], "lookups that failed");
    for (const one of written) if (one.status === "rejected") throw one.reason;
    type Entry = { Key: string; Value: string };
    const kept = await this.cluster
      .api(await this.cluster.waitForLeader())
      .get<Entry[]>(`kv/operations/${this.began}?recurse`);
    const values = new Map(kept.map(({ Key, Value }) => [Key, Buffer.from(Value, "base64").toString()]));
    for (const [key, value] of this.acknowledged) equal(values.get(key), value, `${key} was acknowledged and is lost`);
    const gap = Math.max(...this.times.map((time, i) => time - (this.times[i - 1] ?? time)));
    return [
      `${this.acknowledged.size} writes kept, ${this.again.writes} tried again, longest gap ${(gap / 1000).toFixed(2)} s`,
      `${found.total} lookups over HTTP and ${resolved.total} over DNS, none failed, ${this.again.lookups} asked again`,
    ].join("; ");
  }
}

/** A cluster of three servers and three agents that is changed under load: one for each file of tests. */
export class Operations {
  readonly rollout: SimulatedRollout;

  private constructor(
    readonly cluster: Cluster,
    /** Nodes that ended by themselves, with the reason. */
    readonly crashes: string[],
    /** What people see: progress and warnings. */
    readonly said: string[],
    private readonly undo: readonly (() => unknown)[],
  ) {
    this.rollout = new SimulatedRollout(cluster);
  }

  /**
   * Starts a cluster that has a service at two of its agents.
   * @param prefix three numbers of its addresses
   */
  static async start(
    prefix: string,
    { config = {}, ...options }: Pick<ClusterOptions, "config" | "binary" | "now"> = {},
  ): Promise<Operations> {
    const dir = mkdtempSync(join(tmpdir(), "operations-"));
    const crashes: string[] = [];
    const onCrash = (reason: string) => void crashes.push(reason);
    const cluster = await startCluster(
      { dir: join(dir, "run"), config: { ...loopbackConfig(prefix), ...config }, onCrash, ...options },
      logToStderr,
    );
    for (const [i, name] of ["agent-1", "agent-2"].entries()) {
      await cluster.api(name).put("agent/service/register", { ID: `web-${i}`, Name: "web", Port: 80 });
    }
    await cluster.waitFor("the service is not there", async () => {
      equal((await cluster.api("agent-3").get<object[]>("health/service/web?passing")).length, 2);
    });
    const { info, warn } = pulumi.log;
    const said: string[] = [];
    const say = (line: string) => Promise.resolve(void said.push(line));
    Object.assign(pulumi.log, { info: say, warn: say });
    return new Operations(cluster, crashes, said, [
      () => Object.assign(pulumi.log, { info, warn }),
      () => cluster.stop(),
      () => rmSync(dir, { recursive: true }),
    ]);
  }

  /** @throws where a node ended by itself */
  async end(): Promise<void> {
    for (const step of this.undo) await step();
    deepEqual(this.crashes, [], "nodes that ended by themselves");
  }

  /** Applies changed settings under load, and says what it was like. */
  async under(change: Record<string, string>, beforeEach?: (node: string) => Promise<void>): Promise<void> {
    const load = new Load(this.cluster, this.rollout);
    const began = Date.now();
    try {
      await this.rollout.up(change, beforeEach);
    } catch (error) {
      await load.end();
      throw error;
    }
    const seen = await load.end();
    console.log(`      ${((Date.now() - began) / 1000).toFixed(0)} s; ${seen}`);
  }
}
