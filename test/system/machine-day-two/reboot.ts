import { deepEqual, equal, match } from "assert/strict";
import type { Status } from "../../../cli/health/evaluate";
import { ErrorResponse } from "../../support/alicloud/handler";
import { killCliAt, startCli } from "../../support/local/local-project";
import { itWeekly } from "../../support/runner/scope";
import { checkThreeHealthyVoters } from "../../support/system/prod-servers";
import { assertNoWriteLost, startWriteLoad } from "../../support/system/write-load";
import { DeployedServers } from "./deployed-servers";

const names = ["consul-1", "consul-2", "consul-3"];
const reboot = ["server", "restart", "--reboot", "--yes"];

/** consul-1 has a write load already, and keeps it. */
export function defineRebootTests(servers: DeployedServers): void {
  const { consul, getServer } = servers;
  let bootIds: string[];
  let requests: number;

  const readBootIds = () =>
    Promise.all(names.map((name) => getServer(name).run("cat /proc/sys/kernel/random/boot_id")));
  const listRebooted = async () => {
    const current = await readBootIds();
    return names.filter((_, index) => current[index] !== bootIds[index]);
  };
  const readStatus = async () => JSON.parse((await servers.runCli("status", "--json")).stdout) as Status;

  function setWaitMinutes(waitMinutes: number | undefined): void {
    servers.project.editConfig((config) => {
      config["consul:gate"] = { waitMinutes };
    });
  }

  async function expectFailure(args: readonly string[], message: RegExp): Promise<void> {
    const { status, stderr } = await startCli(servers.project, ...reboot, ...args).result;
    equal(status, 1, stderr);
    match(stderr, message);
  }

  before(async () => {
    for (const name of names.slice(1)) await startWriteLoad(getServer(name));
  });

  beforeEach(async () => {
    await getServer().waitUntil(checkThreeHealthyVoters, 300);
    bootIds = await readBootIds();
    requests = 0;
    servers.onReboot = () => void requests++;
  });

  afterEach(() => setWaitMinutes(undefined));

  it("is suggested by `status`, which stays healthy", async () => {
    await getServer("consul-1").run("touch /run/reboot-required");
    await getServer("consul-3").run("touch /var/lib/dpkg/info/libc6:*.md5sums");

    const status = await readStatus();

    deepEqual(
      status.servers.map(({ needsReboot }) => needsReboot),
      ["yes", "no", "yes"],
    );
    match(status.toDo.join("\n"), /restart consul-1 consul-3 --reboot --stack/);
  });

  it("reboots each server once, although it is killed during a boot and a second run competes with it", async () => {
    await killCliAt(servers.project, /waiting: consul-\d is not running \(Starting\)/, ...reboot);

    const resumed = startCli(servers.project, ...reboot);
    await resumed.waitForOutput(/Resume the reboot/);
    const competing = await startCli(servers.project, ...reboot).result;
    const { status, stdout, stderr } = await resumed.result;

    equal(competing.status, 2, competing.stderr);
    match(competing.stderr, /is locked by .*server restart --reboot/);
    equal(status, 0, stdout + stderr);
    deepEqual({ rebooted: await listRebooted(), requests }, { rebooted: names, requests: 3 });
    deepEqual((await readStatus()).toDo, []);
  });

  itWeekly("resumes if it is killed after it has stopped Consul, and ECS never got the request", async () => {
    const command = startCli(servers.project, ...reboot, "consul-2");
    servers.onReboot = () => {
      process.kill(-(command.child.pid ?? NaN), "SIGKILL");
      return "ignore";
    };
    await command.result;
    servers.onReboot = () => undefined;

    match((await servers.runCli(...reboot, "consul-2")).stdout, /Resume the reboot/);

    deepEqual(await listRebooted(), ["consul-2"]);
  });

  it("starts Consul again if ECS denies the request", async () => {
    servers.onReboot = () => {
      throw new ErrorResponse(403, "Forbidden.RAM");
    };

    await expectFailure(["consul-2"], /RebootInstance/);

    await getServer("consul-2").waitUntil("systemctl is-active consul");
  });

  it("fails if ECS accepts the request but the boot ID stays", async () => {
    setWaitMinutes(1);
    servers.onReboot = () => "ignore";

    await expectFailure(["consul-2"], /timed out after 1 minutes:\n.*still has its old boot ID/);

    await getServer("consul-2").waitUntil("systemctl is-active consul");
  });

  it("reboots no other server, also in a second run, if one does not return", async () => {
    const dropIn = "/etc/systemd/system/consul.service.d/broken.conf";
    for (const name of names) await getServer(name).run(`printf '[Service]\\nExecStartPre=false\\n' >${dropIn}`);
    setWaitMinutes(1);

    await expectFailure([], /timed out after 1 minutes/);
    await expectFailure([], /timed out after 1 minutes/);

    equal((await listRebooted()).length, 1);
    for (const name of names) await getServer(name).run(`rm ${dropIn} && systemctl daemon-reload`);
  });

  it("has lost no acknowledged write", async () => {
    for (const name of names) await assertNoWriteLost(getServer(name), consul);
    await startWriteLoad(getServer());
  });
}
