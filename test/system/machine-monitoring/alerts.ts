import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { checkAlerts } from "../../../cli/commands/verify/alerts";
import { Transport } from "../../../lib/transport/transport";
import { eventually } from "../../support/harness/health";
import { BootedServers } from "../../support/system/booted-servers";
import { withManagementToken } from "../../support/system/prod-servers";
import { WebhookReceiver } from "../../support/fakes/webhook-receiver";
import { itWeekly } from "../../support/runner/scope";

/** The real timer, sandbox and thresholds, on the real clock. Starts right after the first boot, and turns alerts off. */
export function defineAlertTests(servers: BootedServers, receiver: WebhookReceiver): void {
  let transport: Transport;

  const recordSnapshot = (time: string): Promise<string> =>
    servers.machines[2].waitUntil(
      `${withManagementToken} consul kv put consul-snapshot/metrics ` +
        `"consul_snapshot_last_success_timestamp_seconds $(date -d '${time}' +%s)"`,
      300,
    );

  /** Expects exactly these messages, and prints when each arrived, which depends on the host's speed. */
  async function expectMessages(...patterns: RegExp[]): Promise<void> {
    const start = Date.now();
    const received: string[] = [];
    const collect = (): void => {
      for (const headline of receiver.takeHeadlines()) {
        console.log(`      after ${Math.round((Date.now() - start) / 1000)} s: ${headline}`);
        received.push(headline);
      }
      ok(patterns.every((pattern) => received.some((headline) => pattern.test(headline))));
    };

    await eventually("a message is missing", collect, 720);
    equal(received.length, patterns.length, received.join("\n"));
  }

  afterEach(async function () {
    if (this.currentTest?.state === "failed") console.error(await servers.machines[2].journal("consul-alerts.service"));
  });

  it("sends only heartbeats during the first boot and a rolling restart", async () => {
    await eventually("there is no heartbeat", () => ok(receiver.heartbeats > 0));

    servers.config["consul:raftMultiplier"] = "5";
    transport = await servers.up();
    deepEqual(receiver.messages, []);
  });

  it("sends a test message for `verify`, and gives up on a receiver that hangs", async () => {
    equal((await checkAlerts(transport, "prod")).message, "the webhook accepted a test message from consul-1");
    await expectMessages(/TEST/);

    receiver.failure = "hang";
    match((await checkAlerts(transport, "prod")).message, /^consul-1 cannot send the message: curl: \(28\)/);
    receiver.failure = undefined;
  });

  itWeekly("reports a lost server, a filling disk, an old snapshot and an expiring certificate once each", async () => {
    await servers.runOnAll("systemctl stop consul-snapshot.timer");
    await recordSnapshot("3 hours ago");
    await servers.machines[2].run(`set -e; cd /etc/consul.d; cp server.pem /root
      openssl req -x509 -key server-key.pem -subj /CN=server -days 20 >server.pem
      set -- $(df -Pk /opt/consul | tail -n 1); fallocate -l $(($4 - $2 / 12))K /opt/consul/filler`);
    await servers.machines[0].powerOff();

    await expectMessages(/consul-1 is down/, /disk of consul-3/, /snapshot is 3\.\d hours/, /CA of consul-3 expires/);
  });

  itWeekly("reports lost quorum once", async () => {
    await servers.machines[1].run("systemctl stop consul");
    await expectMessages(/FIRING. consul-3 sees no leader, and reaches 1 of 3/);
  });

  itWeekly("reports each recovery once", async () => {
    await servers.machines[2].run("rm /opt/consul/filler; cat /root/server.pem >/etc/consul.d/server.pem");
    await servers.machines[1].run("systemctl start consul");
    await Promise.all([servers.machines[0].boot(), recordSnapshot("now")]);

    const subjects = ["consul-1 is healthy", "disk", "snapshot", "certificates", "leader"];
    await expectMessages(...subjects.map((subject) => new RegExp(`RESOLVED.*${subject}`)));

    match(await servers.machines[2].run("journalctl -u consul-alerts"), /sent firing ConsulNoLeader/);
  });

  it("has logged no secret", async () => {
    const journals = (await servers.runOnAll("journalctl -u 'consul*'")).join();

    match(journals, /consul-alerts/);
    doesNotMatch(journals, /access_token|SECexample/);
  });

  it("removes the secret and the units, even a failed one, without restarting Consul", async () => {
    const pids = await servers.runOnAll("systemctl show -P MainPID consul");
    await servers.machines[2].run("echo {} >/usr/local/lib/consul/alerts.json");
    await servers.machines[2].waitUntil("systemctl is-failed consul-alerts.service");

    delete servers.config["consul:alerts"];
    transport = await servers.up();

    const listRemains = "systemctl list-units --no-legend 'consul-alerts*'; find /usr/local/lib/consul -name 'alerts*'";
    deepEqual(await servers.runOnAll(listRemains), ["", "", ""]);
    deepEqual(await servers.runOnAll("systemctl show -P MainPID consul"), pids);
    equal((await checkAlerts(transport, "prod")).fix, "Run `pulumi up`");
    deepEqual(receiver.messages, []);

    // `status` reads the last run's state for two more minutes, in which the outage above may still count as flapping.
    await servers.runOnAll("touch -c -d '-3 min' /run/consul-alerts/state");
  });
}
