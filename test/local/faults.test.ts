import { deepEqual, equal, ok } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import * as drills from "../../hack/drills";

/** Runs drills against one cluster, one at a time. */
class DrillQueue {
  private last: Promise<unknown>;

  constructor(private readonly cluster: Promise<Cluster>) {
    this.last = cluster;
  }

  add<T>(drill: (cluster: Cluster) => Promise<T>): Promise<T> {
    const outcome = this.last.then(async () => drill(await this.cluster));
    // A failure reaches the test that awaits the outcome, and does not block the next drill.
    this.last = outcome.catch(() => undefined);
    return outcome;
  }
}

/** The drills of `npm run drill`. Durations depend on the load of the host, so they are printed and not asserted. */
describe("fault drills", function () {
  this.timeout(600_000);
  const directory = mkdtempSync(join(tmpdir(), "faults-"));
  const crashes: string[] = [];
  const startClusterAt = (prefix: string) =>
    startCluster({
      dir: join(directory, prefix),
      config: loopbackConfig(prefix),
      onCrash: (reason) => crashes.push(reason),
    });
  const clusters: Promise<Cluster>[] = [];
  // Drills mostly wait, so two clusters halve the total time.
  let outcomes: ReturnType<typeof queueDrills>;

  function queueDrills() {
    const started = startClusterAt("127.34.0");
    // A process can only run the program once at a time, so start the clusters in sequence.
    clusters.push(
      started,
      started.then(() => startClusterAt("127.33.0")),
    );
    const [firstQueue, secondQueue] = clusters.map((cluster) => new DrillQueue(cluster)) as [DrillQueue, DrillQueue];
    return {
      atServers: firstQueue.add((cluster) => drills.killBusiestServer(cluster, "server")),
      atAgents: firstQueue.add((cluster) => drills.killBusiestServer(cluster, "agent")),
      leader: firstQueue.add((cluster) => drills.killLeader(cluster, 4)),
      paused: firstQueue.add((cluster) => drills.pauseLeader(cluster, 6)),
      clients: firstQueue.add((cluster) => drills.tryUnauthorizedClients(cluster, 60)),
      agents: secondQueue.add(restartAgents),
      loss: secondQueue.add((cluster) => drills.wipeFollower(cluster)),
      two: secondQueue.add((cluster) => drills.killTwoServers(cluster, 9)),
      blackout: secondQueue.add((cluster) => drills.killAllNodes(cluster)),
    };
  }

  /** Tries up to three times: a leaving agent may re-register immediately, and then its leave is not observed. */
  async function restartAgents(cluster: Cluster) {
    let outcome = await drills.restartAgents(cluster, 2);
    for (let tries = 1; outcome.leave === 0 && tries < 3; tries++) outcome = await drills.restartAgents(cluster, 2);
    return outcome;
  }

  before(() => {
    outcomes = queueDrills();
  });

  after(async () => {
    for (const started of clusters) await (await started).stop();
    rmSync(directory, { recursive: true, force: true });
  });

  /** Lookups go to a server and must succeed on retry. How many need a retry depends on the host. */
  function assertLookups({ DNS, HTTP }: drills.LookupResults) {
    deepEqual([DNS.unanswered, HTTP.unanswered], ["", ""]);
    ok(DNS.total > 10 && HTTP.total > 10, `only ${DNS.total} lookups over DNS, ${HTTP.total} over HTTP`);
    log(`${DNS.failed} of ${DNS.total} DNS and ${HTTP.failed} of ${HTTP.total} HTTP lookups were retried`);
  }

  const log = (line: string) => console.log(`      ${line}`);
  const formatSeconds = (...values: readonly number[]) => `${values.map((value) => value.toFixed(1)).join(", ")} s`;

  it("killing a server loses services and fails lookups if services are registered on the servers", async () => {
    const { lookups, updates, lost, services } = await outcomes.atServers;
    equal(services, 151);
    equal(lost, drills.servicesPerNode[1]);
    for (const protocol of drills.lookupProtocols) ok(lookups[protocol].failed > 0, protocol);
    ok(updates.failed > 0);
  });

  it("killing a server loses nothing if services are registered on the agents", async () => {
    const { lookups, updates, lost, services } = await outcomes.atAgents;
    equal(services, 151);
    equal(lost, 0);
    assertLookups(lookups);
    equal(updates.failed, 0, updates.error);
    ok(updates.total > 10);
  });

  it("killing the leader pauses writes for seconds and fails no lookup", async () => {
    const { gaps, lookups } = await outcomes.leader;
    equal(gaps.length, 4);
    log(`a write succeeded after ${formatSeconds(...gaps)}`);
    assertLookups(lookups);
  });

  it("freezing the leader fails no lookup and loses no key", async () => {
    const { lookups, writeAfter, keysKept } = await outcomes.paused;
    assertLookups(lookups);
    log(`a write succeeded after ${formatSeconds(writeAfter)}`);
    ok(keysKept);
  });

  it("killing two servers stops writes but not lookups or stale reads, and loses no key", async () => {
    const { lookups, staleReads, writes, firstLookup, returned, keysKept } = await outcomes.two;
    assertLookups(lookups);
    deepEqual(firstLookup, { DNS: "", HTTP: "" });
    ok(staleReads.failed < staleReads.total / 2, `${staleReads.failed} of ${staleReads.total}: ${staleReads.error}`);
    ok(writes.total > 0);
    equal(writes.failed, writes.total, "a server accepted a write without quorum");
    log(`three healthy voters after ${formatSeconds(returned)}`);
    ok(keysKept);
  });

  it("a server that lost its disk recovers from its peers", async () => {
    const { returned, keysKept } = await outcomes.loss;
    log(`three healthy voters after ${formatSeconds(returned)}`);
    ok(keysKept);
  });

  it("a quick agent restart goes unnoticed, and an agent never appears as two nodes", async () => {
    const { away, restart, leave, dataLoss } = await outcomes.agents;
    // Gossip marks a silent node as failed after about 5 s, and takes a moment to notice its return.
    if (away < 3.5) equal(restart, 0, `down for ${away} s, and missing from discovery for ${restart} s`);
    // Usually 6 to 8 s. Less if the agent re-registers while it is still draining.
    ok(leave > 0, "`consul leave` had no visible effect");
    log(`an agent that lost its data registered after ${formatSeconds(dataLoss.registered)}`);
    deepEqual(dataLoss.nodes, ["agent-3"]);
    equal(dataLoss.instances, 1);
  });

  it("the cluster recovers on its own after all nodes are killed", async () => {
    const { complete, keysKept } = await outcomes.blackout;
    log(`fully recovered after ${formatSeconds(complete)}`);
    ok(keysKept);
  });

  it("unauthorized clients are rejected with an error and gain no access", async () => {
    const rejections = await outcomes.clients;
    equal(rejections.length, 7);
    for (const rejection of rejections) {
      const client = rejection.what;
      ok(rejection.said !== "", `${client} was not rejected`);
      ok(!rejection.served, `${client} could read the catalog or became a voter`);
      // Gossip only requires the encryption key. A client that has it is listed as a member, but can do nothing else.
      equal(rejection.seen, rejection.gossips, `${client} ${rejection.seen ? "is" : "is not"} listed as a member`);
    }
  });

  it("no process exited unexpectedly", () => {
    deepEqual(crashes, []);
  });
});
