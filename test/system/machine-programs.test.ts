import { deepEqual, equal } from "assert/strict";
import { sendTestAlert } from "../../lib/alerts/alerts";
import { parseView, probeQuorum, renderInstanceCommand } from "../../lib/consul/commands";
import { getSamples } from "../../lib/consul/quorum";
import { WebhookReceiver } from "../support/fakes/webhook-receiver";
import { useCleanups } from "../support/runner/cleanup";
import { BootedServers } from "../support/system/booted-servers";
import { Machine } from "../support/system/machine";
import { listenIn, mirrorAddress } from "../support/system/machine-services";
import { requireMachines } from "../support/system/machines-available";

describe("the program for alerts, which user data leaves out", function () {
  this.timeout("15m").bail(true);
  const servers = new BootedServers();
  const receiver = new WebhookReceiver();
  const defer = useCleanups();

  async function listMissingPrograms(machine: Machine): Promise<readonly string[] | undefined> {
    const output = await machine.run("sh", { input: renderInstanceCommand(probeQuorum(1)) });
    return getSamples(parseView(output))[0]?.missingPrograms;
  }

  async function expectTestAlert(machine: Machine): Promise<void> {
    equal(await machine.run("sh", { input: renderInstanceCommand(sendTestAlert) }), "sent\n");
    equal(receiver.takeHeadlines().filter((headline) => headline.includes("TEST")).length, 1);
  }

  before(async function () {
    await requireMachines(this);
    await servers.createNetwork(defer);
    await receiver.listen(await listenIn(`/proc/${servers.network.sandbox.pid}/ns/net`, mirrorAddress, 8080));
    defer(() => receiver.close());

    servers.config["consul:alerts"] = JSON.stringify({ webhookUrl: `${receiver.url}/json` });
    await servers.boot(256);
  });

  it("is reported as missing after the first boot, and sent by `up` without a restart", async () => {
    deepEqual(await listMissingPrograms(servers.machines[0]), ["alerts.py"]);
    const pids = await servers.runOnAll("systemctl show -P MainPID consul");

    await servers.up();

    for (const machine of servers.machines) await expectTestAlert(machine);
    deepEqual(await servers.runOnAll("systemctl show -P MainPID consul"), pids);
  });

  it("survives a reboot", async () => {
    const [machine] = servers.machines;
    await machine.shutdown();
    await machine.boot();

    await expectTestAlert(machine);
  });

  it("is sent again after an image change", async () => {
    const [machine] = servers.machines;
    await machine.shutdown();
    await machine.replaceSystemDisk();
    await machine.boot();

    await servers.up();

    await expectTestAlert(machine);
  });
});
