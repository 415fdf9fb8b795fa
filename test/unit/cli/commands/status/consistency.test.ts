import { deepEqual, match } from "assert/strict";
import { Consistency, queryConsistency } from "../../../../../cli/health/cluster/consistency";
import type { Transport } from "../../../../../lib/transport/transport";
import { createProbedServers, SampleModifier } from "../../../../support/fixtures/quorum-samples";

/** What consistency.sh prints, by server. */
type Round = Readonly<Record<string, string>>;

/** The last round repeats. */
function query(rounds: readonly Round[], modify?: SampleModifier): Promise<Consistency> {
  const remaining = [...rounds];
  const run: Transport["run"] = (hosts) => {
    const round = remaining.shift() ?? rounds.at(-1);
    return Promise.resolve(new Map(hosts.map(({ id, name }) => [id, { output: round?.[name] ?? "" }])));
  };
  const servers = createProbedServers(modify).map(({ name, view }) => ({
    name,
    view,
    host: { id: name, name, status: "Running" },
  }));

  return queryConsistency({ run, getDataDirectory: () => "" }, servers);
}

describe("status: a split or diverged cluster", function () {
  this.timeout(30_000);
  const oneLeader = { "consul-3": "leads yes" };
  const twoLeaders = { ...oneLeader, "consul-1": "leads yes" };

  it("names two leaders, unless they were seen during an election", async () => {
    match((await query([twoLeaders])).conflicts.join(), /^the cluster is split: consul-1 and consul-3 are each a/);
    deepEqual((await query([twoLeaders, oneLeader])).conflicts, []);
  });

  it("names a server with its own Raft configuration, but not an empty one or a peer that is cut off", async () => {
    const excludeFirst: SampleModifier = ({ raft }) => void raft?.Servers.shift();
    const leaderless = (peers: number) => [{ ...oneLeader, "consul-1": `leaderless ${peers}` }];

    match((await query(leaderless(3), excludeFirst)).conflicts.join(), /consul-1 has a Raft configuration of its own/);
    deepEqual((await query(leaderless(0), excludeFirst)).conflicts, []);
    deepEqual((await query(leaderless(3))).conflicts, []);
  });

  it("reports a lagging follower and a large store as not compared", async () => {
    const { conflicts, failures, omissions } = await query([
      { ...oneLeader, "consul-1": "unknown it has not caught up with the leader", "consul-2": "too-large keys" },
    ]);

    deepEqual(conflicts, []);
    match(failures.join(), /^cannot compare the data of consul-1 .* not caught up/);
    match(omissions.join(), /keys were not compared/);
  });
});
