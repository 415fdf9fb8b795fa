import { deepEqual, equal, match, ok } from "assert/strict";
import { itWeekly } from "../../support/runner/scope";
import { BootedServers } from "../../support/system/booted-servers";
import { Machine } from "../../support/system/machine";

/** The snapshot timer and service. Ends by turning backups off. */
export function defineScheduleTests(servers: BootedServers): void {
  before(async () => {
    servers.config["consul:backups"] = JSON.stringify({ everyHours: 1, keep: 2 });
    await servers.up();
  });

  /** @param stopped the previous leader, which its peers keep reporting for a while */
  async function findLeader(stopped?: Machine): Promise<Machine> {
    const peer = servers.machines.find((machine) => machine !== stopped);
    const exceptStopped = `grep :8300 | grep -vF '${stopped?.address ?? "none"}:'`;
    const response = await peer?.waitUntil(`curl -s http://127.0.0.1:8500/v1/status/leader | ${exceptStopped}`);

    const leader = servers.machines.find(({ address }) => response?.includes(`${address}:`));
    ok(leader);
    return leader;
  }

  it("enables the timer on every server", async () => {
    for (const machine of servers.machines) {
      equal((await machine.run("systemctl is-active consul-snapshot.timer")).trim(), "active");
      // A timer has no next time while its service runs.
      match(
        await machine.waitUntil("systemctl list-timers --no-legend consul-snapshot.timer | grep -v '^-'"),
        / \d\d:17:00 /,
      );
      equal(await machine.run("systemctl --failed --plain --no-legend"), "");
    }
  });

  it("takes a snapshot on every server, stored on the data disk and readable only by root", async () => {
    await servers.resetSnapshots();
    await servers.runOnAll("systemctl start consul-snapshot.service");

    const leader = await findLeader();
    for (const machine of servers.machines) {
      const id = `\\d{8}T\\d{6}Z-${machine.name}${machine === leader ? "" : "\\.follower"}`;
      match(await machine.run("ls -A /opt/consul/snapshots"), new RegExp(`^${id}\\.snap\n$`));
      equal(await machine.run("stat -c '%a %U' /opt/consul/snapshots /opt/consul/snapshots/*"), "700 root\n600 root\n");
      equal(await machine.run("findmnt -n -o LABEL --target /opt/consul/snapshots"), "consul-data\n");
      match(await machine.run("consul snapshot inspect /opt/consul/snapshots/*.snap"), /ACLToken/);
      match(await machine.journal("consul-snapshot.service"), /raft index \d+/);
    }
  });

  itWeekly("keeps the configured number on every server after a leader change", async () => {
    const oldLeader = await findLeader();
    await oldLeader.run("systemctl stop consul.service");
    await findLeader(oldLeader);
    await oldLeader.run("systemctl start consul.service");
    await oldLeader.waitUntil("curl -s http://127.0.0.1:8500/v1/status/leader | grep :8300");

    for (let round = 0; round < 2; round++) {
      await servers.runOnAll("systemctl start consul-snapshot.service");
    }

    const counts = await servers.runOnAll("ls /opt/consul/snapshots 2>/dev/null | wc -l");
    deepEqual(counts.map(Number), [2, 2, 2]);
  });

  it("fails with a reason instead of filling the Raft disk, after pruning the oldest snapshots", async () => {
    const leader = await findLeader();
    const countFiles = "ls /opt/consul/snapshots | wc -l";
    // Exceed the retention count, as after lowering `keep`. Then fill the disk to 95%.
    await leader.run(
      "mkdir -p /opt/consul/snapshots; cd /opt/consul/snapshots; touch 19990101T000000Z-a.snap 19990102T000000Z-a.snap 19990103T000000Z-a.snap",
    );
    const fill = "set -- $(df -Pk /opt/consul | tail -n 1); fallocate -l $(($4 - $2 / 20))K /opt/consul/fill";
    await leader.run(fill);

    equal((await leader.exec("systemctl start consul-snapshot.service")).code, 1);

    match(
      await leader.journal("consul-snapshot.service"),
      /snapshot failed: not enough disk space in \/opt\/consul\/snapshots: \d+ KiB/,
    );
    equal(await leader.run(countFiles), "2\n");
    equal(await leader.run("ls /opt/consul/snapshots | grep -c partial || :"), "0\n");
    await leader.run(
      "systemctl is-active consul.service && CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token consul kv put full x",
    );

    await leader.run(
      "rm /opt/consul/fill; systemctl reset-failed consul-snapshot; systemctl start consul-snapshot.service",
    );
    match(await leader.run("ls -1 /opt/consul/snapshots | tail -n 1"), /^2\d{7}T/);
  });

  it("removes the partial file of a failed snapshot", async () => {
    const leader = await findLeader();
    // A fake consul that fails partway through writing, as on a full disk.
    await leader.run(
      "mkdir -p /run/full; printf '#!/bin/sh\\nfor last; do :; done; head -c 1M /dev/zero >\"$last\"; exit 1\\n' >/run/full/consul; chmod 755 /run/full/consul",
    );
    const readExecStart = "systemctl show -P ExecStart consul-snapshot | sed 's/.*argv\\[\\]=\\([^;]*\\);.*/\\1/'";
    const execStart = (await leader.run(readExecStart)).trim();

    const { code } = await leader.exec(
      `PATH=/run/full:$PATH CONSUL_HTTP_ADDR=http://127.0.0.1:8500 SNAPSHOT_SERVER=${leader.address} ${execStart}`,
    );

    equal(code, 1);
    equal(await leader.run("ls /opt/consul/snapshots | grep -c partial || :"), "0\n");
  });

  it("removes the units at the next boot if backups are disabled, and keeps existing snapshots", async () => {
    servers.config["consul:backups"] = JSON.stringify({ enabled: false });
    const withoutBackups = (await servers.render()).servers;
    for (const [i, machine] of servers.machines.entries()) machine.setUserData(withoutBackups[i]?.userData ?? "");
    const [first] = servers.machines;
    const before = await first.run("ls -A /opt/consul/snapshots 2>/dev/null || :");

    await first.shutdown();
    await first.boot();

    equal((await first.exec("systemctl cat consul-snapshot.timer consul-snapshot.service")).code, 1);
    equal(await first.run("systemctl list-timers --all --no-legend 'consul-snapshot*'"), "");
    equal(await first.run("systemctl --failed --plain --no-legend"), "");
    equal(await first.run("ls -A /opt/consul/snapshots 2>/dev/null || :"), before);
  });
}
