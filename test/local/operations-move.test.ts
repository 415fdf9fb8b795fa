import { deepEqual, equal, ok } from "assert/strict";
import { eventually } from "../support/local/kube-cluster";
import { Operations } from "../support/local/operations";
import { runInServerShell } from "../support/local/server-shell";
import { readRunbook, toScript } from "../support/runbook";

const prefix = "127.89.0";

/** A server goes to another place: the steps of docs/servers.md, with processes for machines. */
describe("operations: a server is moved", function () {
  this.timeout(900_000);
  let operations: Operations;
  const steps = readRunbook("docs/servers.md").filter(({ heading, inBlock }) => heading === "Remove two" && inBlock);

  before(async function () {
    this.timeout(1_800_000); // the first build of Consul
    operations = await Operations.start(prefix);
  });
  after(() => operations.end());

  const servers = (...numbers: number[]) => ({
    "consul:servers": JSON.stringify({
      platform: "local",
      nodes: numbers.map((n) => ({ name: `server-${n}`, address: `${prefix}.${10 + n}` })),
    }),
  });

  const run = (server: string, script: string): Promise<string> => runInServerShell(operations.cluster, server, script);
  const voters = (peers: string) => [...peers.matchAll(/^(\S+) .* true /gm)].map(([, name]) => name).sort();

  it("one after another, with all data, and nothing of it is left in raft", async () => {
    const { cluster, crashes } = operations;
    const [autopilot = "", leave = "", peers = "", ...others] = steps.map(toScript);
    deepEqual(others, [], "more steps than this test carries out");
    const api = cluster.api("server-1");
    for (let i = 0; i < 200; i++) await api.put(`kv/before/${i}`, String(i));

    const order: string[] = [];
    await operations.under(servers(1, 2, 3, 4, 5), (node) => Promise.resolve(void order.push(node)));
    deepEqual(
      order.slice(0, 5),
      ["server-4", "server-5", "server-1", "server-2", "server-3"],
      "new machines come first",
    );
    equal(voters(await run("server-1", peers)).length, 5);

    await run("server-1", autopilot);
    for (const [i, goes] of ["server-3", "server-5"].entries()) {
      await run(goes, leave);
      await eventually(`${goes} has left`, async () => {
        equal(cluster.pid(goes), undefined);
        const left = voters(await run("server-1", peers));
        ok(!left.includes(goes) && left.length === 4 - i, left.join());
      });
    }
    equal(crashes.splice(0).length, 2, "both have ended by themselves");

    await operations.under(servers(1, 2, 4));
    deepEqual(voters(await run("server-4", peers)), ["server-1", "server-2", "server-4"]);
    const own = await cluster.api("server-4").get<{ Key: string }[]>("kv/before/?recurse&stale");
    equal(own.length, 200);
    const { MinQuorum } = await api.get<{ MinQuorum: number }>("operator/autopilot/configuration");
    equal(MinQuorum, 3);
    // The new one carries the cluster with any other: one of the old ones dies.
    await cluster.kill("server-1");
    await eventually("server-2 and server-4 have a leader", async () => {
      ok(/^server-[24]$/.test(await cluster.waitForLeader()));
    });
    cluster.start("server-1");
  });
});
