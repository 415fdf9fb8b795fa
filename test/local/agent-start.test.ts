import { equal, match, notDeepEqual, ok } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { useCluster } from "../support/local/cluster";

describe("an agent that starts while most servers are unreachable", function () {
  this.timeout(300_000);
  const cluster = useCluster();

  /** Starts the agent. Returns a function that reads what it has logged since. */
  function startAgent(node = cluster.node("agent-1")): () => string {
    const offset = cluster.logs("agent-1").length;
    cluster.start("agent-1", node);
    return () => cluster.logs("agent-1").slice(offset);
  }

  const waitForLog = (readLog: () => string, pattern: RegExp) =>
    cluster.waitFor("the log is incomplete", () => Promise.resolve(readLog()).then((log) => match(log, pattern)));

  it("still joins if its list of servers is mostly outdated", async () => {
    await cluster.stopNode("agent-1");
    const node = cluster.node("agent-1");
    const { prefix } = cluster;
    const files = node.files.map((file) => ({
      ...file,
      content: file.content.replace(`"${prefix}.12"`, `"${prefix}.92"`).replace(`"${prefix}.13"`, `"${prefix}.93"`),
    }));
    notDeepEqual(files, node.files);

    const readLog = startAgent({ ...node, files });

    await waitForLog(readLog, /most servers are unreachable.*Starting Consul agent.*Starting Consul agent.*running!/s);
    await cluster.waitUntilReady();
  });

  it("stops on SIGTERM while it waits", async () => {
    await Promise.all(["server-1", "server-2", "agent-1"].map((name) => cluster.stopNode(name)));
    await waitForLog(startAgent(), /AutoEncrypt.Sign RPC failed/);

    // Unlike stopNode, this does not follow up with SIGKILL.
    const pid = cluster.pid("agent-1");
    ok(pid);
    process.kill(pid, "SIGTERM");

    while (cluster.pid("agent-1") !== undefined) await sleep(50);
  });

  it("discards Consul's backoff when a majority returns, without exiting", async () => {
    const readLog = startAgent();
    const pid = cluster.pid("agent-1");
    await waitForLog(readLog, /AutoEncrypt.Sign RPC failed/);

    cluster.start("server-1");

    await waitForLog(readLog, /Starting Consul agent.*Starting Consul agent.*running!/s);
    await cluster.waitUntilReady();
    equal(cluster.pid("agent-1"), pid);
  });
});
