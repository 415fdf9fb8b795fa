import { deepEqual, equal, match, ok } from "assert/strict";
import { rmSync, writeFileSync } from "fs";
import { join } from "path";
import type { AlertConfig } from "../../lib/alerts/alerts";
import { operationLockKey } from "../../lib/consul/lock/operation-lock";
import { findPython, runAlertScript } from "../support/local/alert-script";
import { eventually } from "../support/harness/health";
import { createCertificate } from "../support/fixtures/legacy-pki";
import { WebhookReceiver } from "../support/fakes/webhook-receiver";
import { useCluster } from "../support/local/cluster";

const day = 86_400;

// The tests share one cluster and depend on their order. test/system/machine-monitoring/ covers the systemd units.
describe("alerts from the servers", function () {
  this.timeout(600_000);
  const python = findPython();

  before(function () {
    if (python === "") {
      console.error("skipped: python3 is not on PATH");
      this.skip();
    }
  });

  // The clock jumps, so an election or a late contact on a busy host would count as lasting for minutes.
  const cluster = useCluster({ config: { "consul:raftMultiplier": "5" } });
  const { prefix, tempDir: directory } = cluster;
  const names = ["server-1", "server-2", "server-3"];
  const receiver = new WebhookReceiver();
  const layout = { tokenFile: join(directory, "token"), certificateFile: "", caFile: "" };
  const percentFree: Record<string, number> = {};
  const clockErrors: Record<string, number> = { "server-1": -45, "server-3": -90 };
  let now = Math.round(Date.now() / 1000);
  let getSettings: (server: string) => Partial<AlertConfig>;
  let failedUnits: string[];

  const listServers = () => names.map((name) => ({ name, address: cluster.node(name).address }));
  const issue = (days: number): string => createCertificate(directory, `days-${days}`, { days }).cert_file;
  const put = (key: string, value: string) =>
    eventually("the write fails", () => cluster.api("server-3").put(`kv/${key}`, value));

  /** Advances the clock, and runs the script on the servers at the same time. Returns what they have sent. */
  async function tick(seconds: number, servers = names): Promise<string[]> {
    now += seconds;
    failedUnits = [];

    const run = async (server: string): Promise<void> => {
      const urls = { webhookUrl: `${receiver.url}/json`, heartbeatUrl: `${receiver.url}/heartbeat` };
      const { failed, output } = await runAlertScript({
        python,
        now,
        clockError: clockErrors[server],
        server,
        directory: join(directory, server),
        alerts: { ...urls, servers: listServers(), ...getSettings(server) },
        layout: { ...layout, api: `http://${cluster.node(server).address}:8500/v1/` },
        percentFree: percentFree[server],
      });
      ok(!output.includes("Traceback"), output);
      if (failed) failedUnits.push(server);
    };
    await Promise.all(servers.map(run));
    return receiver.takeHeadlines();
  }

  /** Lets the servers see a change, which they must not report yet, and then lets it last. */
  async function hold(seconds: number, servers = names): Promise<string[]> {
    deepEqual(await tick(0, servers), []);
    return tick(seconds, servers);
  }

  function waitForHealthy(count: number): Promise<unknown> {
    return eventually(`there are not ${count} healthy voters`, async () => {
      type State = Record<"Servers", Record<string, { Healthy: boolean; Status: string }>>;
      const { Servers } = await cluster.api("server-3").get<State>("operator/autopilot/state");
      equal(Object.values(Servers).filter(({ Healthy, Status }) => Healthy && Status !== "non-voter").length, count);
    });
  }

  before(async () => {
    await receiver.listen();
    const autopilot = await cluster.api("server-3").get<object>("operator/autopilot/configuration");
    await cluster
      .api("server-3")
      .put("operator/autopilot/configuration", { ...autopilot, LastContactThreshold: "10s" });
    await waitForHealthy(3);

    writeFileSync(layout.tokenFile, cluster.managementToken);
    layout.certificateFile = layout.caFile = issue(3650);
  });

  beforeEach(() => {
    getSettings = () => ({});
    receiver.heartbeats = 0;
  });

  after(() => receiver.close());

  it("sends only heartbeats from a healthy cluster, each after a write that changes no data", async () => {
    const api = cluster.api("server-3");
    const readIndex = async () =>
      Number((await api.get<{ Stats: { raft: { last_log_index: string } } }>("agent/self")).Stats.raft.last_log_index);
    const index = await readIndex();

    deepEqual([...(await hold(day)), ...(await tick(15))], []);
    equal(receiver.heartbeats, 6);
    ok((await readIndex()) >= index + 6);
  });

  it("reports a filling disk once, although it hovers at the threshold and the instance reboots", async () => {
    const server = ["server-2"];
    percentFree["server-2"] = 9;
    deepEqual(await hold(60, server), ["[FIRING] the data disk of server-2 has 9% free"]);

    percentFree["server-2"] = 11;
    deepEqual(await hold(60, server), []);
    percentFree["server-2"] = 9;
    rmSync(join(directory, "server-2/state"));
    deepEqual(await hold(60, server), []);

    percentFree["server-2"] = 50;
    deepEqual(await hold(60, server), ["[RESOLVED] the data disk of server-2 has 50% free"]);
  });

  it("reports the watchdog's cause, and no other text from its marker", async () => {
    const marker = join(directory, "server-1/stopped");
    writeFileSync(marker, "disk-read-only\n");
    deepEqual(await hold(60, ["server-1"]), ["[FIRING] the watchdog has stopped server-1: disk-read-only"]);

    writeFileSync(marker, "<!channel>");
    deepEqual(await hold(60, ["server-1"]), ["[RESOLVED] the data disk of server-1 has 50% free"]);
  });

  it("reports the certificates of all servers as one incident, until the CA is renewed too", async () => {
    layout.certificateFile = issue(20);
    const messages = await hold(60);
    match(messages.join("\n"), /^\[FIRING\] the certificate or CA of server-1, server-2, server-3 expires on .* UTC$/);

    [layout.certificateFile, layout.caFile] = [layout.caFile, layout.certificateFile];
    deepEqual(await hold(60), []);

    layout.caFile = layout.certificateFile;
    await tick(0);
    deepEqual(await hold(60), ["[RESOLVED] the certificates are no longer due"]);
  });

  it("reports a first snapshot that is overdue", async () => {
    getSettings = () => ({ snapshotEveryHours: 1 });
    const server = ["server-2"];
    deepEqual(await hold(7200, server), []);
    deepEqual(await tick(1800, server), ["[FIRING] no snapshot has been taken"]);

    await put("consul-snapshot/metrics", `consul_snapshot_last_success_timestamp_seconds ${now}\n`);
    deepEqual(await hold(60, server), ["[RESOLVED] the last snapshot is 0.0 hours old"]);
  });

  it("stops the heartbeat while a message is undelivered, and sends it from another server", async () => {
    getSettings = () => ({ snapshotEveryHours: 1 });
    await tick(3 * 3600);
    receiver.failure = [503, ""];
    receiver.heartbeats = 0;
    await tick(60, ["server-1"]);
    deepEqual(failedUnits, ["server-1"]);

    receiver.failure = undefined;
    deepEqual(await tick(0, ["server-2", "server-3"]), []);
    equal(receiver.heartbeats, 0);
    deepEqual(await tick(30), ["[FIRING] the last snapshot is 3.0 hours old"]);
    ok((receiver.lastBody as { sender: string }).sender !== "server-1");

    getSettings = () => ({});
    deepEqual(await hold(60), ["[RESOLVED] snapshots are no longer scheduled"]);
    deepEqual(failedUnits, []);
  });

  it("keeps one incident while the servers disagree on the list of servers", async () => {
    const servers = [...listServers(), { name: "server-4", address: `${prefix}.99` }];
    getSettings = (name) => (name === "server-2" ? { servers } : {});
    deepEqual(await hold(120), ["[FIRING] server-4 is down or unhealthy. Healthy voters: 3"]);
    deepEqual(await tick(120), []);

    getSettings = () => ({});
    deepEqual(await hold(60), ["[RESOLVED] server-4 was removed from the stack"]);
  });

  it("reports a check that keeps failing on one server, which then sends no heartbeat", async () => {
    const { caFile } = layout;
    layout.caFile = join(directory, "missing");
    deepEqual(await hold(180, ["server-2"]), ["[FIRING] server-2 cannot complete its checks"]);
    equal(receiver.heartbeats, 0);

    layout.caFile = caFile;
    deepEqual(await hold(300, ["server-2"]), ["[RESOLVED] the checks work again"]);
  });

  it("does not report a stopped server while an operation renews its lock", async () => {
    await cluster.kill("server-1");
    await waitForHealthy(2);

    for (const renewal of ["1", "2"]) {
      await put(operationLockKey, renewal);
      deepEqual(await tick(600, ["server-3"]), []);
    }
  });

  it("reports it once when that operation has been killed, and once a day after that", async () => {
    deepEqual(await tick(90, ["server-3"]), ["[FIRING] server-1 is down or unhealthy. Healthy voters: 2"]);
    deepEqual(await tick(day - 1, ["server-3"]), []);
    deepEqual(await tick(1), ["[REMINDER] server-1 is down or unhealthy. Healthy voters: 2"]);
  });

  it("reports lost quorum once, although a hung server still accepts connections", async () => {
    const pid = cluster.pid("server-2");
    ok(pid);
    process.kill(pid, "SIGSTOP");
    try {
      await eventually("there is a leader", async () => equal(await cluster.api("server-3").get("status/leader"), ""));
      deepEqual(await hold(60), [
        "[FIRING] server-3 sees no leader, and reaches 1 of 3 servers. Writes may be failing",
      ]);
      equal(receiver.heartbeats, 0);
    } finally {
      process.kill(pid, "SIGCONT");
    }
  });

  it("reports each recovery once, and leaves no record in KV", async () => {
    cluster.start("server-1");
    await cluster.waitUntilReady();
    await waitForHealthy(3);

    deepEqual((await hold(300)).sort(), [
      "[RESOLVED] server-1 is healthy",
      "[RESOLVED] the cluster has a leader, and writes succeed",
    ]);
    deepEqual(await cluster.api("server-3").get("kv/consul-operation/?keys"), [operationLockKey]);
  });

  it("reports once that Consul has stopped on every server", async () => {
    for (const name of names) await cluster.kill(name);
    deepEqual(await hold(60), ["[FIRING] server-1 sees no leader, and reaches 0 of 3 servers. Writes may be failing"]);
  });
});
