import { deepEqual, equal, match, ok } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { useCluster } from "../support/local/cluster";

const servers = ["server-1", "server-2", "server-3"];

describe("losing every server's disk without a snapshot", function () {
  this.timeout(600_000);
  const cluster = useCluster({ agents: 2 });

  it("does not restart agents while the servers are merely stopped", async () => {
    await Promise.all(servers.map((name) => cluster.stopNode(name)));
    const pid = cluster.pid("agent-1");
    const startedAt = Date.now();

    // Outlast the polling of sweep.sh. Consul gives no reason for one of every two failed calls.
    while (Date.now() < startedAt + 200_000) {
      const calls = [1, 2].map(() => cluster.api("agent-1", null).get("status/leader"));
      ok((await Promise.allSettled(calls)).every(({ status }) => status === "rejected"));
      await sleep(1000);
    }

    equal(cluster.pid("agent-1"), pid);

    servers.forEach((name) => cluster.start(name));
    await cluster.waitUntilReady();
  });

  it("restarts the agents, which reconnect and register their services again", async () => {
    await cluster.api("agent-1").put("agent/service/register", { Name: "orders", Port: 80 });
    await Promise.all(servers.map((name) => cluster.kill(name)));
    servers.forEach((name) => cluster.wipe(name));
    servers.forEach((name) => cluster.start(name));
    await cluster.waitForLeader();
    await cluster.applyAcl();

    const startedAt = Date.now();
    const agents = ["agent-1", "agent-2"];
    while (agents.some((name) => cluster.pid(name) !== undefined)) {
      ok(Date.now() < startedAt + 300_000, `an agent is still running: ${cluster.logs("agent-1").slice(-1000)}`);
      await sleep(500);
    }
    const exitedAt = Date.now();
    for (const name of agents) match(cluster.logs(name), /consul-sweep: the servers close every connection/);

    agents.forEach((name) => cluster.start(name)); // as systemd and the kubelet do
    await cluster.waitUntilReady();
    await cluster.waitFor("orders is not discoverable", async () => {
      const found = await cluster.api("agent-2").get<{ Node: string }[]>("catalog/service/orders");
      deepEqual(
        found.map(({ Node }) => Node),
        ["agent-1"],
      );
    });

    const formatSeconds = (ms: number) => `${(ms / 1000).toFixed(0)} s`;
    const recovery = formatSeconds(Date.now() - exitedAt);
    console.log(
      `      the agents exited after ${formatSeconds(exitedAt - startedAt)}, and recovered ${recovery} later`,
    );
  });
});
