import { deepEqual, equal, ok } from "assert/strict";
import { eventually } from "../support/harness/health";
import { OperationsFixture } from "../support/local/operations";
import { runInServerShell } from "../support/local/server-shell";
import { readRunbook, toScript } from "../support/docs/runbook";

/** Follows the runbook in docs/operations/servers.md, with local processes in place of instances. */
describe("operations: moving a server", function () {
  this.timeout(900_000);
  let fixture: OperationsFixture;
  const steps = readRunbook("docs/operations/servers.md").filter(
    ({ heading, inBlock }) => heading === "Remove two servers" && inBlock,
  );

  before(async function () {
    this.timeout(1_800_000); // Consul may have to be built first
    fixture = await OperationsFixture.start();
  });
  after(() => fixture.stop());

  const serversConfig = (...numbers: number[]) => ({
    "consul:servers": JSON.stringify({
      platform: "local",
      nodes: numbers.map((n) => ({ name: `server-${n}`, address: `${fixture.cluster.prefix}.${10 + n}` })),
    }),
  });

  const run = (server: string, script: string): Promise<string> => runInServerShell(fixture.cluster, server, script);
  const parseVoters = (peers: string) => [...peers.matchAll(/^(\S+) .* true /gm)].map(([, name]) => name).sort();

  it("adds two servers and removes two, keeping all data and leaving no stale Raft peer", async () => {
    const { cluster, crashes } = fixture;
    const [autopilot = "", leave = "", peers = "", ...others] = steps.map(toScript);
    deepEqual(others, [], "the runbook has steps that this test does not run");
    const api = cluster.api("server-1");
    for (let i = 0; i < 200; i++) await api.put(`kv/before/${i}`, String(i));

    const order: string[] = [];
    await fixture.upUnderLoad(serversConfig(1, 2, 3, 4, 5), (node) => Promise.resolve(void order.push(node)));
    deepEqual(
      order.slice(0, 5),
      ["server-4", "server-5", "server-1", "server-2", "server-3"],
      "new servers must be created first",
    );
    equal(parseVoters(await run("server-1", peers)).length, 5);

    await run("server-1", autopilot);
    for (const [i, leaving] of ["server-3", "server-5"].entries()) {
      await run(leaving, leave);
      await eventually(`${leaving} has not left`, async () => {
        equal(cluster.pid(leaving), undefined);
        const voters = parseVoters(await run("server-1", peers));
        ok(!voters.includes(leaving) && voters.length === 4 - i, voters.join());
      });
    }
    equal(crashes.splice(0).length, 2, "both servers must exit after leaving");

    await fixture.upUnderLoad(serversConfig(1, 2, 4));
    deepEqual(parseVoters(await run("server-4", peers)), ["server-1", "server-2", "server-4"]);
    const replicated = await cluster.api("server-4").get<{ Key: string }[]>("kv/before/?recurse&stale");
    equal(replicated.length, 200);
    const { MinQuorum } = await api.get<{ MinQuorum: number }>("operator/autopilot/configuration");
    equal(MinQuorum, 3);

    // The new server counts toward quorum, so the cluster survives the loss of an old one.
    await cluster.kill("server-1");
    await eventually("server-2 and server-4 have no leader", async () => {
      ok(/^server-[24]$/.test(await cluster.waitForLeader()));
    });
    cluster.start("server-1");
  });
});
