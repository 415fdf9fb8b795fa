import { deepEqual, equal, match, ok } from "assert/strict";
import { readApiScript } from "../../lib/consul/scripts";
import { useCleanups } from "../support/runner/cleanup";
import { BootedServers } from "../support/system/booted-servers";
import { Machine } from "../support/system/machine";
import { requireMachines } from "../support/system/machines-available";
import { applyOnMachine, withManagementToken } from "../support/system/prod-servers";

const dropIns = "/run/systemd/system/consul.service.d";
const checkLeader = "curl -s http://127.0.0.1:8500/v1/status/leader | grep :8300";

describe("a change that needs a restart, on a server that has crashed", function () {
  this.timeout("10m").bail(true);
  const servers = new BootedServers();
  const defer = useCleanups();
  let server: Machine;
  let userData: string;

  const readPid = async () => (await server.run("systemctl show -P MainPID consul")).trim();

  /** Kills the unit's process, and waits until systemd has started the next. */
  async function crash(): Promise<void> {
    const pid = await server.waitUntil("systemctl show -P MainPID consul | grep -vx 0");
    await server.run(`kill -s KILL ${pid}`);
    await server.waitUntil(`systemctl is-active consul && systemctl show -P MainPID consul | grep -vx ${pid}`);
  }

  /** Returns when the unit has just become active again. It stays so for 20 seconds before each exit. */
  async function startRestartLoop(): Promise<void> {
    await server.run(`mkdir -p ${dropIns} && cat >${dropIns}/exit.conf && systemctl daemon-reload`, {
      input: "[Service]\nExecStart=\nExecStart=/bin/sh -c 'sleep 20; exit 1'\n",
    });
    await server.run("systemctl restart consul");
    await crash();
  }

  before(async function () {
    await requireMachines(this);
    await servers.createNetwork(defer);
    await servers.boot(256);
    [server] = servers.machines;

    servers.config["consul:raftMultiplier"] = "2";
    const [changed] = (await servers.render()).servers;
    ok(changed);
    ({ userData } = changed);
  });

  it("needs the gate if the server has just recovered from a restart loop", async () => {
    for (let i = 0; i < 3; i++) await crash();
    const pid = await readPid();

    deepEqual(await applyOnMachine(server, userData, "reload"), { output: "restart needed\n" });
    equal(await readPid(), pid);
  });

  it("needs the gate if the server recovers while the change waits for the instance's lock", async () => {
    await startRestartLoop();
    await server.run("systemd-run --unit hold-lock flock /run/consul.lock sleep infinity");

    const applied = applyOnMachine(server, userData, "reload");
    await server.waitUntil("pgrep -fx 'flock -w 300 9'", 120);
    await server.run(`rm ${dropIns}/exit.conf && systemctl daemon-reload`);
    await server.waitUntil(checkLeader, 120);
    const pid = await readPid();
    await server.run("systemctl stop hold-lock");

    deepEqual(await applied, { output: "restart needed\n" });
    equal(await readPid(), pid);
  });

  it("needs the gate if the server keeps running without a leader", async () => {
    for (const peer of servers.machines.slice(1)) await peer.run("systemctl stop consul");
    await crash();
    const pid = await readPid();

    deepEqual(await applyOnMachine(server, userData, "reload"), { output: "restart needed\n" });
    equal(await readPid(), pid);
  });

  it("is rejected in a restart loop during a recovery", async () => {
    await server.run("touch /opt/consul/data/recover.pending");
    await startRestartLoop();

    match(JSON.stringify(await applyOnMachine(server, userData, "reload")), /stopped for a recovery/);
    await server.run("rm /opt/consul/data/recover.pending");
  });

  for (const mode of ["reload", "restart"] as const) {
    it(`is applied in a restart loop without a leader, although the unit is active: ${mode}`, async () => {
      await startRestartLoop();

      deepEqual(await applyOnMachine(server, userData, mode), { output: "restarted\n" });
      await server.run(`grep '"raft_multiplier": 2' /etc/consul.d/consul.json`);
    });
  }

  it("renews the certificate although the unit starts right after a reload has failed", async () => {
    await server.run(`systemctl stop consul && mkdir /run/renewal
      cat /etc/consul.d/server.pem /etc/consul.d/server-key.pem >/run/renewal/pem`);
    const startAfterReload = `systemctl() {
      command systemctl "$@" || { [ "$1" != reload ] || command systemctl start consul; return 1; }
    }\n`;

    const { code, stderr } = await server.exec(
      `${withManagementToken} CONSUL_HTTP_ADDR=http://127.0.0.1:8500 sh -s renew /run/renewal`,
      { input: startAfterReload + readApiScript("remote/instance/certificate.sh") },
    );

    equal(code, 0, stderr);
  });
});
