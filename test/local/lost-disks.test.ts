import { deepEqual, equal, match, ok } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";

const servers = ["server-1", "server-2", "server-3"];

describe("servers that have lost all disks, without a snapshot", function () {
  this.timeout(600_000);
  const directory = mkdtempSync(join(tmpdir(), "consul-lost-disks-"));
  let cluster: Cluster;

  before(async function () {
    this.timeout(1_800_000); // a first build of Consul
    cluster = await startCluster({ dir: directory, config: loopbackConfig("127.43.0", 3, 2) });
  });
  after(async () => {
    await cluster.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  it("leave the agents alone while they are only stopped", async () => {
    await Promise.all(servers.map((name) => cluster.stopNode(name)));
    const [pid, began] = [cluster.pid("agent-1"), Date.now()];
    // Longer than the looks of sweep.sh take. One call of two gets no reason from Consul.
    while (Date.now() < began + 200_000) {
      const calls = [1, 2].map(() => cluster.api("agent-1", null).get("status/leader"));
      ok((await Promise.allSettled(calls)).every(({ status }) => status === "rejected"));
      await sleep(1000);
    }
    equal(cluster.pid("agent-1"), pid);
    servers.forEach((name) => cluster.start(name));
    await cluster.waitUntilReady();
  });

  it("have their agents back, with what was registered there, once those have started again by themselves", async () => {
    await cluster.api("agent-1").put("agent/service/register", { Name: "orders", Port: 80 });
    await Promise.all(servers.map((name) => cluster.kill(name)));
    servers.forEach((name) => cluster.wipe(name));
    servers.forEach((name) => cluster.start(name));
    await cluster.waitForLeader();
    await cluster.applyAcl();

    const began = Date.now();
    const agents = ["agent-1", "agent-2"];
    while (agents.some((name) => cluster.pid(name) !== undefined)) {
      ok(Date.now() < began + 300_000, `an agent still runs: ${cluster.logs("agent-1").slice(-1000)}`);
      await sleep(500);
    }
    const ended = Date.now();
    for (const name of agents) match(cluster.logs(name), /consul-sweep: the servers hang up on every call/);
    agents.forEach((name) => cluster.start(name)); // as systemd and the kubelet do
    await cluster.waitUntilReady();
    await cluster.waitFor("orders is not found", async () => {
      const found = await cluster.api("agent-2").get<{ Node: string }[]>("catalog/service/orders");
      deepEqual(
        found.map(({ Node }) => Node),
        ["agent-1"],
      );
    });
    const [until, after] = [ended - began, Date.now() - ended].map((ms) => (ms / 1000).toFixed(0));
    console.log(`      the agents ended after ${until} s, and all was back ${after} s later`);
  });
});
