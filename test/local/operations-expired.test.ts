import { doesNotMatch, equal, match, notEqual, ok, rejects } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { createStatusCommand } from "../../cli/commands/status/command";
import { runCommand } from "../support/cli/run-command";
import { fetchServerCertificate } from "../support/harness/trust";
import { OperationsFixture } from "../support/local/operations";
import { runInServerShell } from "../support/local/server-shell";
import { findCommand } from "../support/docs/runbook";
import { isWeeklyRun, itWeekly } from "../support/runner/scope";

const servers = ["server-1", "server-2", "server-3"];
const listPeers = "export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token\nconsul operator raft list-peers";

/**
 * Follows docs/runbooks/certificate-expired.md from "every server certificate has expired" to a healthy cluster. Certificates are issued with
 * a clock that is behind by almost their whole lifetime, so that they expire during the test.
 */
describe("operations: every server certificate has expired", function () {
  this.timeout(900_000);
  const secondsUntilExpiry = 45;
  let fixture: OperationsFixture;
  /** How far the clock that issues certificates is behind. */
  let clockLagMs = 0;

  const certificateConfig = (serverDays: number) => ({
    "consul:certificates": JSON.stringify({ serverDays, renewDays: 1 }),
  });
  const getLagToExpireSoon = (serverDays: number) => serverDays * 86_400_000 - secondsUntilExpiry * 1000;

  const fetchExpiryTimes = async () =>
    Promise.all(
      servers.map(async (server) => Date.parse((await fetchServerCertificate(fixture.cluster, server)).valid_to)),
    );

  before(async function () {
    this.timeout(1_800_000); // Consul may have to be built first
    clockLagMs = getLagToExpireSoon(2);
    fixture = await OperationsFixture.start({
      config: certificateConfig(2),
      now: () => new Date(Date.now() - clockLagMs),
    });
  });
  after(() => fixture.stop());

  /** Waits until the servers' certificates have expired, then corrects the clock so that the next ones are valid. */
  async function waitForExpiry(): Promise<void> {
    const lastExpiry = Math.max(...(await fetchExpiryTimes()));
    ok(lastExpiry - Date.now() < secondsUntilExpiry * 1000, "the servers do not have the short-lived certificates");

    await sleep(Math.max(0, lastExpiry - Date.now()) + 1500);
    clockLagMs = 0;
  }

  /** Rolls out certificates that are about to expire, and waits until they have. */
  async function expireAgain(serverDays: number): Promise<void> {
    clockLagMs = getLagToExpireSoon(serverDays);
    await fixture.rollout.up(certificateConfig(serverDays));
    await waitForExpiry();
  }

  /** Runs the runbook's commands, with the simulated rollout in place of `pulumi up`. */
  async function followRunbook(change: Record<string, string> = {}): Promise<void> {
    const { command } = findCommand("docs/runbooks/certificate-expired.md", "Renew server certificates", "pulumi");
    equal(command, "pulumi up -s prod");
    await fixture.rollout.up(change);

    const peers = await runInServerShell(fixture.cluster, "server-1", listPeers);
    equal(peers.match(/\btrue\b/g)?.length, 3, peers);
    for (const expiry of await fetchExpiryTimes()) ok(expiry > Date.now() + 86_400_000, new Date(expiry).toISOString());
  }

  /** Proves that no expired certificate is still in use: it would only be rejected on a new connection. */
  async function restartEachServer(): Promise<void> {
    for (const server of servers) {
      await fixture.cluster.restart(server);
      await fixture.rollout.up({});
    }
  }

  /** Waits until a server responds. @returns the leader that it reports, or "" */
  const fetchLeader = (server: string) =>
    fixture.cluster.waitFor(`${server} is not responding`, () =>
      fixture.cluster.api(server, null).get<string>("status/leader"),
    );

  it("renews the certificates of running servers before a change that restarts Consul", async () => {
    await waitForExpiry();
    notEqual(await fetchLeader("server-1"), "");

    await fixture.upUnderLoad({ "consul:telemetryRetention": "3h" });
    await followRunbook();

    match(fixture.messages.join("\n"), /server-3: its certificate expired today; renewing it before any other change/);
    await restartEachServer();
  });

  itWeekly("recovers a server that was restarted after the expiry and cannot rejoin", async () => {
    await expireAgain(3);
    await fixture.cluster.restart("server-2");
    await fetchLeader("server-2");
    await sleep(5000); // long enough to find the leader, if it could
    equal(await fetchLeader("server-2"), "");

    await followRunbook({ "consul:telemetryRetention": "4h" });
  });

  it("recovers a cluster that has no leader because all servers were restarted after the expiry", async () => {
    await expireAgain(4);
    for (const server of servers) await fixture.cluster.restart(server);
    for (const server of servers) await fetchLeader(server);
    await sleep(5000);
    for (const server of servers) equal(await fetchLeader(server), "");

    let report = "";
    const write = (text: string) => void (report += text);
    await runCommand(createStatusCommand(), ["local", ...fixture.cluster.cliOptions], write, write);
    for (const server of servers) match(report, new RegExp(`the certificate of ${server} expired on`));
    doesNotMatch(report, /its disk|ports 8300/);

    // This change is only a reload, which skips the quorum gate. Without a leader, a server may not resolve any token.
    await followRunbook({ "consul:logLevel": "debug" });

    await fixture.cluster.waitUntilReady();
    if (isWeeklyRun) await restartEachServer();
  });

  it("installs no certificate from a clock that is a day ahead, and reissues once the clock is correct", async () => {
    const expiryBefore = await fetchExpiryTimes();

    clockLagMs = -86_400_000;
    await rejects(
      fixture.rollout.up(certificateConfig(9)),
      /clock skew: .* but the time on server-\d .*by changing consul:certificates\.serverDays/,
    );
    equal(String(await fetchExpiryTimes()), String(expiryBefore));

    // The certificates that are not valid yet are still in the Pulumi state.
    clockLagMs = 0;
    await rejects(fixture.rollout.up(certificateConfig(9)), /clock skew: the new server certificates are not valid/);

    await fixture.rollout.up(certificateConfig(10));
    for (const expiry of await fetchExpiryTimes()) {
      ok(expiry > Date.now() + 9 * 86_400_000, new Date(expiry).toISOString());
    }
    if (isWeeklyRun) await restartEachServer();
  });
});
