import * as pulumi from "@pulumi/pulumi";
import { equal, match, ok } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { findCommand } from "../../support/docs/runbook";
import { BootedServers } from "../../support/system/booted-servers";

/** Follows docs/runbooks/certificate-expired.md on machines until the cluster is healthy again. */
export function defineCertificateTests(servers: BootedServers): void {
  /** An update must be able to install the certificates within this time. */
  const secondsUntilExpiry = 120;
  const logs: string[] = [];
  const { info, warn } = pulumi.log;
  const captureLog = (line: string) => Promise.resolve(void logs.push(line));

  before(() => Object.assign(pulumi.log, { info: captureLog, warn: captureLog }));
  after(() => Object.assign(pulumi.log, { info, warn }));

  /**
   * Installs certificates that are about to expire, and waits until they have.
   * @param serverDays must differ from the current setting, so that the certificates are reissued
   */
  async function expireCertificates(serverDays: number): Promise<void> {
    servers.clockLagMs = serverDays * 86_400_000 - secondsUntilExpiry * 1000;
    servers.config["consul:certificates"] = JSON.stringify({ serverDays, renewDays: 1 });
    await servers.up();
    servers.clockLagMs = 0;

    for (const machine of servers.machines) {
      await machine.waitUntil(
        "! openssl x509 -in /etc/consul.d/server.pem -noout -checkend 0 >/dev/null",
        secondsUntilExpiry + 30,
      );
    }
    logs.length = 0;
  }

  /** Runs the documented steps and verifies the result. */
  async function followRunbook(): Promise<void> {
    const { command } = findCommand("docs/runbooks/certificate-expired.md", "Renew server certificates", "pulumi");
    equal(command, "pulumi up -s prod");

    await servers.up();

    match(logs.join("\n"), /consul-3: its certificate expired today; renewing it before any other change/);
    const peers = await servers.machines[0].run(
      "CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token consul operator raft list-peers",
    );
    equal(peers.match(/\btrue\b/g)?.length, 3, peers);
    for (const machine of servers.machines) {
      await machine.run("openssl x509 -in /etc/consul.d/server.pem -noout -checkend 86400");
      equal(await machine.run("stat -c '%a %U:%G' /etc/consul.d/server-key.pem"), "640 root:consul\n");
    }
  }

  it("recovers if every server has rebooted since the expiry and there is no leader", async () => {
    await expireCertificates(4);
    await Promise.all(servers.machines.map((machine) => machine.shutdown()));
    // cloud-init finishes after multi-user.target, which waits for the ACL setup and therefore for a leader.
    for (const machine of servers.machines) await machine.boot({ wait: false });
    for (const machine of servers.machines) await machine.waitUntil("systemctl is-active consul.service", 120);
    await sleep(5000);
    for (const machine of servers.machines) {
      ok(!(await machine.run("curl -s http://127.0.0.1:8500/v1/status/leader")).includes(":"), "expected no leader");
    }

    servers.config["consul:telemetryRetention"] = "4h";
    await followRunbook();
    await servers.up();
  });
}
