import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal } from "assert/strict";
import { Resolver } from "../../../cli/local-cluster/dns";
import { Cluster } from "../../../cli/local-cluster/supervisor";
import { LoadGenerator, lookUpWithRetry, RequestStats } from "../harness/load";
import { SimulatedRollout } from "../harness/simulated-rollout";
import { startVerifiedWrites } from "../harness/write-load";
import { runScenario, Traffic } from "../scenarios/runner";
import { TestCluster, TestClusterOptions } from "./cluster";

/** Looks up `web` over HTTP and DNS in turn, with retries. */
function startLookups(cluster: Cluster, pickAgent: (sequence: number) => string): Traffic<RequestStats> {
  const resolver = new Resolver();
  const query = (sequence: number): Promise<unknown[]> => {
    const agent = pickAgent(Math.floor(sequence / 2));
    return sequence % 2 === 0
      ? cluster.api(agent, null).get("health/service/web?passing")
      : resolver.addresses(cluster.node(agent).address, "web.service.consul");
  };

  const load = new LoadGenerator(25, (sequence) => lookUpWithRetry(() => query(sequence)));
  return { stop: () => load.stop().finally(() => resolver.close()) };
}

/** A cluster of three servers and three agents that is updated under load. Each test file starts its own. */
export class OperationsFixture {
  readonly rollout: SimulatedRollout;

  private constructor(
    readonly cluster: TestCluster,
    /** One message for each node that exited without being stopped. */
    readonly crashes: string[],
    /** The progress messages and warnings that `pulumi up` would show. */
    readonly messages: string[],
    private readonly cleanups: readonly (() => unknown)[],
  ) {
    this.rollout = new SimulatedRollout(cluster);
  }

  /** Starts a cluster and registers the service `web` with two of its agents. */
  static async start(options: TestClusterOptions = {}): Promise<OperationsFixture> {
    const crashes: string[] = [];
    const cluster = new TestCluster({ agents: 3, onCrash: (reason) => void crashes.push(reason), ...options });
    await cluster.boot();

    for (const [i, name] of ["agent-1", "agent-2"].entries()) {
      await cluster.api(name).put("agent/service/register", { ID: `web-${i}`, Name: "web", Port: 80 });
    }
    await cluster.waitFor("the service is not in the catalog", async () => {
      equal((await cluster.api("agent-3").get<object[]>("health/service/web?passing")).length, 2);
    });

    const { info, warn } = pulumi.log;
    const messages: string[] = [];
    const record = (message: string) => Promise.resolve(void messages.push(message));
    Object.assign(pulumi.log, { info: record, warn: record });

    return new OperationsFixture(cluster, crashes, messages, [
      () => Object.assign(pulumi.log, { info, warn }),
      () => cluster.remove(),
    ]);
  }

  /** @throws if a node crashed */
  async stop(): Promise<void> {
    for (const cleanup of this.cleanups) await cleanup();
    deepEqual(this.crashes, [], "some nodes crashed");
  }

  /** Rolls out changed settings under load, and prints what the clients observed. */
  async upUnderLoad(change: Record<string, string>, beforeEachNode?: (node: string) => Promise<void>): Promise<void> {
    const { cluster, rollout } = this;
    const pickAgent = (sequence: number) => {
      const agents = cluster.runningNodes.filter(
        ({ role, name }) => role === "agent" && name !== rollout.restartingAgent,
      );
      return agents[sequence % agents.length]?.name ?? "";
    };
    const pickApi = (attempt: number) => cluster.api(pickAgent(attempt));

    const traffic = {
      writes: () => startVerifiedWrites(pickApi, { clients: 4, intervalMs: 100, timeoutSeconds: 60 }),
      lookups: () => startLookups(cluster, pickAgent),
    };
    const inject = () => rollout.up(change, beforeEachNode).then(() => ({}));
    const { writes, lookups } = (await runScenario({ name: "update", traffic, inject }, cluster)).measurements;

    equal(lookups.failed, 0, lookups.error);
    const gap = `longest gap ${writes.longestGap.toFixed(2)} s`;
    console.log(`      ${writes.acknowledged} writes, ${writes.retries} retries, ${gap}; ${lookups.total} lookups`);
  }
}
