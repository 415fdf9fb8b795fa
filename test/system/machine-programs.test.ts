import { deepEqual, equal, match, ok } from "assert/strict";
import { createHash } from "crypto";
import { delimiter } from "path";
import { createStatusCommand } from "../../cli/commands/status/command";
import { sendTestAlert } from "../../lib/alerts/alerts";
import { renderInstanceCommand } from "../../lib/consul/commands";
import { runCommand } from "../support/cli/run-command";
import { fakePulumi } from "../support/fakes/pulumi";
import { WebhookReceiver } from "../support/fakes/webhook-receiver";
import { eventually } from "../support/harness/health";
import { editConfigBlock } from "../support/program/edit";
import { useCleanups } from "../support/runner/cleanup";
import { itBeforeRelease, itWeekly } from "../support/runner/scope";
import { useTempDir } from "../support/runner/temp-dir";
import { BootedServers } from "../support/system/booted-servers";
import { addImageProxy } from "../support/system/image-proxy";
import { Machine } from "../support/system/machine";
import { MachineCloud } from "../support/system/machine-cloud";
import { mirrorAddress, startWebhookReceiver } from "../support/system/machine-services";
import { requireMachines } from "../support/system/machines-available";
import { checkThreeHealthyVoters, RenderedServer, withManagementToken } from "../support/system/prod-servers";

/** Node metadata that does not compress, and leaves user data no room for any program. */
function createLongExtraConfig(): object {
  const length = 15_000;
  const text = createHash("shake256", { outputLength: length }).digest("base64").slice(0, length);
  return { node_meta: Object.fromEntries((text.match(/.{1,500}/g) ?? []).map((value, i) => [`key${i}`, value])) };
}

describe("the programs that user data leaves out, on an image with a proxy", function () {
  this.timeout("15m").bail(true);
  const servers = new BootedServers();
  const directory = useTempDir();
  const defer = useCleanups();
  let receiver: WebhookReceiver;
  let proxiedRequests: string[];

  /** @returns each server and program that `status` reports as missing */
  async function listMissingPrograms(): Promise<string[]> {
    fakePulumi(directory, servers.config, (await servers.render()).rawOutputs);
    let output = "";
    const write = (text: string) => void (output += text);
    await runCommand(createStatusCommand(new MachineCloud(servers.machines)), ["prod", "--json"], write, write);

    const { problems } = JSON.parse(output) as { problems: string[] };
    const pattern = /^(\S+) lacks the current version of (\S+): .*pulumi up/;
    return problems.flatMap((problem) => pattern.exec(problem)?.slice(1).join(" ") ?? []);
  }

  async function expectTestAlert(machine: Machine): Promise<void> {
    equal(await machine.run("sh", { input: renderInstanceCommand(sendTestAlert) }), "sent\n");
    equal(receiver.takeHeadlines().filter((headline) => headline.includes("TEST")).length, 1);
  }

  async function renderServer({ name }: Machine): Promise<RenderedServer> {
    const server = (await servers.render()).servers.find((candidate) => candidate.name === name);
    ok(server);
    return server;
  }

  async function changeImage(machine: Machine): Promise<void> {
    await machine.shutdown();
    await machine.replaceSystemDisk();
    await machine.boot();
  }

  const readConsulPids = (): Promise<string[]> => servers.runOnAll("systemctl show -P MainPID consul");

  before(async function () {
    await requireMachines(this);
    await servers.createNetwork(defer);
    receiver = await startWebhookReceiver(servers.network.sandbox.pid, defer);
    proxiedRequests = await addImageProxy(servers.network, [mirrorAddress], defer);

    const { PATH } = process.env;
    process.env.PATH = `${directory}${delimiter}${PATH}`;
    defer(() => (process.env.PATH = PATH));

    servers.config["consul:alerts"] = JSON.stringify({ webhookUrl: `${receiver.url}/json` });
    await servers.boot(256);
  });

  it("names the alert program in `status` after the first boot, and sends it in `up` without a restart", async () => {
    deepEqual(await listMissingPrograms(), ["consul-1 alerts.py", "consul-2 alerts.py", "consul-3 alerts.py"]);
    const pids = await readConsulPids();

    await servers.up();

    for (const machine of servers.machines) await expectTestAlert(machine);
    deepEqual(await readConsulPids(), pids);
  });

  it("keeps it through a reboot", async () => {
    const [machine] = servers.machines;
    await machine.shutdown();
    await machine.boot();

    await expectTestAlert(machine);
  });

  it("sends it again after an image change", async () => {
    const [machine] = servers.machines;
    await changeImage(machine);

    await servers.up();

    await expectTestAlert(machine);
  });

  itBeforeRelease("names and repairs a program that was deleted, and one that was damaged", async () => {
    const [, second, third] = servers.machines;
    await second.run("rm -r /usr/local/lib/consul/alerts.py /var/lib/consul-programs");
    await third.run("truncate -s 100 /usr/local/lib/consul/alerts.py /var/lib/consul-programs/*");
    deepEqual(await listMissingPrograms(), ["consul-2 alerts.py", "consul-3 alerts.py"]);

    await servers.up();

    deepEqual(await listMissingPrograms(), []);
    for (const machine of [second, third]) await expectTestAlert(machine);
  });

  itWeekly("sends it to a server that replaces a lost one", async () => {
    const [peer, , machine] = servers.machines;
    await machine.powerOff();
    await peer.waitUntil(`${withManagementToken} consul members -status=failed | grep ${machine.name}`, 180);
    await peer.waitUntil(`${withManagementToken} consul force-leave -prune ${machine.name}`);

    const disk = await servers.network.createDisk({ ...(await renderServer(machine)), size: 256 });
    // The lost disk has the same serial.
    await machine.detach(disk);
    await machine.replaceSystemDisk();
    await machine.attach(disk);
    await machine.boot();
    await servers.up();

    match(await machine.journal("consul-disk.service"), /created a file system/);
    await expectTestAlert(machine);
  });

  itBeforeRelease("starts a voter without the watchdog if user data is nearly full, and sends that later", async () => {
    const [machine] = servers.machines;
    editConfigBlock(servers.config, "servers", (block) => (block.extraConfig = createLongExtraConfig()));
    await servers.up();
    machine.setUserData((await renderServer(machine)).userData);

    await changeImage(machine);
    await machine.waitUntil(checkThreeHealthyVoters, 180);
    deepEqual((await listMissingPrograms()).sort(), [
      "consul-1 alerts.py",
      "consul-1 catch-up.sh",
      "consul-1 watchdog.sh",
    ]);
    const pids = await readConsulPids();

    await servers.up();

    await machine.waitUntil("systemctl is-active consul-watchdog.service");
    deepEqual(await readConsulPids(), pids);
    await expectTestAlert(machine);
  });

  it("has sent the proxy no request, although units and commands use it by default", async () => {
    const [machine] = servers.machines;
    deepEqual(proxiedRequests, []);

    const url = "http://127.0.0.1:8500/v1/status/leader";
    await machine.run(`systemd-run --wait curl ${url}`);
    await new MachineCloud([machine]).handlers["ecs:RunCommand"]({
      "InstanceId.1": `i-${machine.name}`,
      CommandContent: btoa(`curl ${url}`),
    });
    await eventually("the proxy was not used", () => deepEqual(proxiedRequests, [url, url]));
  });
});
