import { equal, match, notEqual } from "assert/strict";
import { probeQuorum, renderInstanceCommand } from "../../../lib/consul/commands";
import { eventually } from "../../support/harness/health";
import { region } from "../../support/e2e/account";
import { killCliAt, startCli } from "../../support/local/local-project";
import { itWeekly } from "../../support/runner/scope";
import { Machine } from "../../support/system/machine";
import { checkThreeHealthyVoters } from "../../support/system/prod-servers";
import { assertNoWriteLost } from "../../support/system/write-load";
import { DeployedServers } from "./deployed-servers";

const raftLog = "/opt/consul/data/raft/raft.db";
const dropIns = "/run/systemd/system/consul.service.d";

const probe = (server: Machine): Promise<string> => server.run("sh", { input: renderInstanceCommand(probeQuorum(1)) });

async function causeRestartLoop(server: Machine): Promise<void> {
  await server.run(`systemctl stop consul && yes corrupt | head -c 65536 >${raftLog}`);
  await server.run("systemctl start --no-block consul");
  await eventually("no restart loop", async () => match(await probe(server), /"crash-loop".*invalid database/), 300);
}

export function defineServerTests(servers: DeployedServers): void {
  const { consul, getServer } = servers;
  const countVoters = async () => (await consul("operator raft list-peers")).match(/ true /g)?.length;

  async function runCli(...args: string[]): Promise<string> {
    const { stdout, stderr } = await servers.runCli(...args, "--yes");
    return stdout + stderr;
  }

  it("restarts a server", async () => {
    const readPid = () => getServer("consul-2").run("systemctl show -p MainPID consul");
    const pid = await readPid();

    match(await runCli("server", "restart", "consul-2"), /stop and start Consul[^]*Restarted consul-2/);

    notEqual(await readPid(), pid);
  });

  it("does not take a repaired server for one in a restart loop while it starts", async () => {
    const server = getServer("consul-2");
    await server.run(`systemctl stop consul && cp -p ${raftLog} /root/raft.db`);
    await causeRestartLoop(server);

    // The drop-in holds the start, so that the probe falls into it.
    await server.run(`systemctl stop consul && cp /root/raft.db ${raftLog} && mkdir -p ${dropIns}
      printf '[Service]\\nExecStartPre=sh -c "until [ -e /run/go ]; do sleep 1; done"\\n' >${dropIns}/wait.conf
      systemctl daemon-reload && systemctl start --no-block consul`);
    await server.waitUntil("systemctl show -P SubState consul | grep -x start-pre");
    const sample = await probe(server);
    await server.run(`rm -r ${dropIns} && touch /run/go && systemctl daemon-reload`);

    match(sample, /"unit":"start-pre","error":""/);
    await server.waitUntil(checkThreeHealthyVoters, 300);
  });

  it("replaces a server that is in a restart loop, and keeps its corrupt data", async () => {
    const server = getServer("consul-2");
    await causeRestartLoop(server);

    await killCliAt(servers.project, /Step 3 of 3/, "server", "replace", "consul-2", "--yes");
    await runCli("server", "replace", "consul-2");

    match(await server.run("head -qn 1 /opt/consul/data/replaced-*/raft/raft.db"), /^corrupt$/m);
    equal(await server.run("find /opt/consul/data ! -user consul"), "");
    match(await consul("kv get -stale -keys load/", "consul-2"), /^load\//);
  });

  itWeekly("moves a server into the zone of another", async () => {
    const address = "10.18.190.11";
    const [old, machine] = [getServer("consul-3"), await servers.network.createMachine({ name: "moved", address })];

    const args = [
      "server",
      "replace",
      "consul-3",
      "--zone",
      `${region}a`,
      "--vswitch",
      "vsw-e2e0",
      "--address",
      address,
    ];
    // The next instance with this name boots on the new machine.
    servers.ecs.machines[servers.ecs.machines.indexOf(old)] = { ...machine, name: "consul-3" };
    await runCli(...args);

    match(await consul("operator raft list-peers"), /^consul-3 .* 10\.18\.190\.11:8300 .* true /m);
    match((await old.exec("systemctl is-active consul")).stdout, /inactive|failed/);
    await old.powerOff();
    await servers.project.expectSuccess("pulumi preview --expect-no-changes --non-interactive");
  });

  itWeekly("adds two servers, and removes them although one has failed and the command is killed", async () => {
    servers.project.editConfig((config) => {
      const { nodes } = config["consul:servers"] as { nodes: object[] };
      for (const n of [4, 5]) nodes.push({ ...nodes[1], name: `consul-${n}`, address: `10.18.191.${10 + n}` });
    });
    await servers.project.expectSuccess(servers.project.up);
    equal(await countVoters(), 5);
    await servers.ecs.setPower("consul-5", "stop");

    await killCliAt(servers.project, /Step 3 of 3/, "server", "remove", "consul-4", "consul-5", "--yes");
    match(await runCli("server", "remove", "consul-4", "consul-5"), /^Removed consul-4 and consul-5/m);

    equal(await countVoters(), 3);
    match((await getServer("consul-4").exec("systemctl is-active consul")).stdout, /inactive|failed/);
    await getServer("consul-4").powerOff();
    await servers.project.expectSuccess("pulumi preview --expect-no-changes --non-interactive");
  });

  it("has lost no acknowledged write since the deployment", async () => {
    await assertNoWriteLost(getServer("consul-1"), consul);
  });

  itWeekly("recovers from one server only once the others are declared lost", async () => {
    await consul("kv put before recovery");
    await consul("kv get -stale before");
    for (const name of ["consul-2", "consul-3"]) await getServer(name).run("systemctl stop consul");

    await eventually("recover does not refuse", async () => {
      const { status, stderr } = await startCli(servers.project, "recover", "--yes").result;
      equal(status, 2, stderr);
      match(stderr, /3 of 3 servers have their data/);
    });
    await runCli("recover", "--lost", "consul-2", "--lost", "consul-3");

    equal((await consul("kv get before")).trim(), "recovery");
    await eventually("not all servers are voters", async () => equal(await countVoters(), 3));
  });
}
