import { deepEqual, equal, ok } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import * as drills from "../../hack/drills";

/** A cluster and the drills done to it, one after another. */
class Turns {
  private last: Promise<unknown>;

  constructor(private readonly cluster: Promise<Cluster>) {
    this.last = cluster;
  }

  next<T>(drill: (cluster: Cluster) => Promise<T>): Promise<T> {
    const outcome = this.last.then(async () => drill(await this.cluster));
    this.last = outcome.catch(() => undefined); // whoever waits for the outcome is told; the next drill has its turn
    return outcome;
  }
}

/** What `npm run drill` shows. How long it takes, on a machine that has other things to do, is printed. */
describe("faults", function () {
  this.timeout(600_000);
  const directory = mkdtempSync(join(tmpdir(), "faults-"));
  const crashes: string[] = [];
  const cluster = (prefix: string) =>
    startCluster({
      dir: join(directory, prefix),
      config: loopbackConfig(prefix),
      onCrash: (reason) => crashes.push(reason),
    });
  const clusters: Promise<Cluster>[] = [];
  // Drills wait most of the time: two clusters are done in half of it.
  let outcomes: ReturnType<typeof begin>;

  function begin() {
    const started = cluster("127.34.0");
    // The program runs once at a time in one process.
    clusters.push(
      started,
      started.then(() => cluster("127.33.0")),
    );
    const [one, other] = clusters.map((of) => new Turns(of)) as [Turns, Turns];
    return {
      atServers: one.next((of) => drills.killBusiestServer(of, "server")),
      atAgents: one.next((of) => drills.killBusiestServer(of, "agent")),
      leader: one.next((of) => drills.killLeader(of, 4)),
      paused: one.next((of) => drills.pauseLeader(of, 6)),
      clients: one.next((of) => drills.tryUnauthorizedClients(of, 60)),
      agents: other.next(restartAgents),
      loss: other.next((of) => drills.wipeFollower(of)),
      two: other.next((of) => drills.killTwoServers(of, 9)),
      blackout: other.next((of) => drills.killAllNodes(of)),
    };
  }

  /** An agent that leaves may write itself into the catalog once more at once: then nobody sees it leave. Three tries. */
  async function restartAgents(of: Cluster) {
    let outcome = await drills.restartAgents(of, 2);
    for (let tries = 1; outcome.leave === 0 && tries < 3; tries++) outcome = await drills.restartAgents(of, 2);
    return outcome;
  }

  before(() => {
    outcomes = begin();
  });

  after(async () => {
    for (const started of clusters) await (await started).stop();
    rmSync(directory, { recursive: true, force: true });
  });

  /**
   * None fails over DNS, for which an agent has a memory. One over HTTP goes to a server, and is answered when it is asked
   * again. How many need that is a figure of the machine.
   */
  function assertLookups({ DNS, HTTP }: drills.LookupResults) {
    deepEqual([DNS.failed, DNS.error, HTTP.unanswered], [0, "", ""]);
    ok(DNS.total > 10 && HTTP.total > 10, `only ${DNS.total} lookups over DNS, ${HTTP.total} over HTTP`);
    say(`${HTTP.failed} of ${HTTP.total} lookups over HTTP were asked again`);
  }
  const say = (line: string) => console.log(`      ${line}`);
  const inSeconds = (...values: readonly number[]) => `${values.map((value) => value.toFixed(1)).join(", ")} s`;

  it("take services and lookups away where services are registered at the servers", async () => {
    const { lookups, updates, lost, services } = await outcomes.atServers;
    equal(services, 151);
    equal(lost, drills.servicesPerNode[1]);
    for (const way of drills.lookupProtocols) ok(lookups[way].failed > 0, way);
    ok(updates.failed > 0);
  });

  it("take nothing away where they are registered at the agents", async () => {
    const { lookups, updates, lost, services } = await outcomes.atAgents;
    equal(services, 151);
    equal(lost, 0);
    assertLookups(lookups);
    equal(updates.failed, 0, updates.error);
    ok(updates.total > 10);
  });

  it("of the leader stop writes for seconds, and no lookup", async () => {
    const { gaps, lookups } = await outcomes.leader;
    equal(gaps.length, 4);
    say(`a write succeeded after ${inSeconds(...gaps)}`);
    assertLookups(lookups);
  });

  it("of a frozen leader stop no lookup, and lose no key", async () => {
    const { lookups, writeAfter, keysKept } = await outcomes.paused;
    assertLookups(lookups);
    say(`a write succeeded after ${inSeconds(writeAfter)}`);
    ok(keysKept);
  });

  it("of two servers stop writes, but neither lookups nor stale reads, and lose no key", async () => {
    const { lookups, staleReads, writes, firstLookup, returned, keysKept } = await outcomes.two;
    assertLookups(lookups);
    deepEqual(firstLookup, { DNS: "", HTTP: "" });
    ok(staleReads.failed < staleReads.total / 2, `${staleReads.failed} of ${staleReads.total}: ${staleReads.error}`);
    ok(writes.total > 0);
    equal(writes.failed, writes.total, "one server accepts a write");
    say(`three healthy voters after ${inSeconds(returned)}`);
    ok(keysKept);
  });

  it("of a disk are mended by the other servers", async () => {
    const { returned, keysKept } = await outcomes.loss;
    say(`three healthy voters after ${inSeconds(returned)}`);
    ok(keysKept);
  });

  it("of an agent are not seen where it is back in time, and it is never two nodes", async () => {
    const { away, restart, leave, dataLoss } = await outcomes.agents;
    // Gossip gives up a silent node after 5 s or so, and takes a moment to hear of one that is back.
    if (away < 3.5) equal(restart, 0, `away for ${away} s, and missing for ${restart} s`);
    // 6 to 8 s as a rule; less where the agent, still draining, writes itself into the catalog once more.
    ok(leave > 0, "consul leave was not seen");
    say(`an agent without its data registers after ${inSeconds(dataLoss.registered)}`);
    deepEqual(dataLoss.nodes, ["agent-3"]);
    equal(dataLoss.instances, 1);
  });

  it("of everything are over by themselves", async () => {
    const { complete, keysKept } = await outcomes.blackout;
    say(`everything is back after ${inSeconds(complete)}`);
    ok(keysKept);
  });

  it("of clients are told to them, and nobody else knows them", async () => {
    const refusals = await outcomes.clients;
    equal(refusals.length, 7);
    for (const { what, said, served, seen, gossips } of refusals) {
      ok(said !== "", `${what}: is not refused`);
      ok(!served, `${what}: is given the catalog, or a vote`);
      // Gossip asks for its key and nothing else: who has that is seen, and can do nothing.
      equal(seen, gossips, `${what}: ${seen ? "is" : "is not"} among the members`);
    }
  });

  it("were no surprise: no process ended by itself", () => {
    deepEqual(crashes, []);
  });
});
