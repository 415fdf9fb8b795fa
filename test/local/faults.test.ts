import { deepEqual, ok } from "assert/strict";
import { Cluster } from "../../cli/local-cluster/supervisor";
import { useCluster } from "../support/local/cluster";
import { restartAgents } from "../support/scenarios/local/agents";
import { blackout } from "../support/scenarios/local/blackout";
import { servicesOnAgents, servicesOnServers } from "../support/scenarios/local/busiest-server";
import { killLeaderDuringLookups } from "../support/scenarios/local/leader";
import { lostQuorum, pausedLeader, wipedFollower } from "../support/scenarios/local/servers";
import { unauthorizedJoins } from "../support/scenarios/local/unauthorized-clients";
import { Measurements, runScenario, Scenario, TrafficSet } from "../support/scenarios/runner";
import { itWeekly } from "../support/runner/scope";

describe("the scenarios of `npm run drill`", function () {
  this.timeout(600_000);
  const crashes: string[] = [];
  const cluster = useCluster({ agents: 3, onCrash: (reason) => crashes.push(reason) });

  afterEach(() => deepEqual(crashes, []));

  async function verify<T extends TrafficSet<T>, O>(scenario: Scenario<Cluster, T, O>): Promise<Measurements<T, O>> {
    const { measurements, violations, exceededLimits } = await runScenario(scenario, cluster);
    for (const line of exceededLimits) console.log(`      ${line}`);

    deepEqual(violations, [], JSON.stringify({ violations, measurements }));
    return measurements;
  }

  itWeekly("killing a server loses services if they are registered on the servers", () => verify(servicesOnServers));
  it("killing a server loses nothing if services are registered on the agents", () => verify(servicesOnAgents));
  itWeekly("killing the leader pauses writes and fails no lookup", () => verify(killLeaderDuringLookups(4)));
  it("freezing the leader fails no lookup and loses no key", () => verify(pausedLeader));
  it("killing two servers stops writes but not lookups or stale reads, and loses no key", () => verify(lostQuorum));
  itWeekly("a server that lost its disk recovers from its peers", () => verify(wipedFollower));

  it("a quick agent restart goes unnoticed, and an agent never appears as two nodes", async () => {
    // A leaving agent may re-register immediately, and then its leave is not observed.
    let leave = 0;
    for (let tries = 0; leave === 0 && tries < 3; tries++) ({ leave } = await verify(restartAgents(2)));
    ok(leave > 0, "`consul leave` had no visible effect");
  });

  itWeekly("the cluster recovers on its own after all nodes are killed", () => verify(blackout));
  it("unauthorized clients are rejected with an error and gain no access", () => verify(unauthorizedJoins));
});
