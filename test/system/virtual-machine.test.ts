import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { sendTestAlert } from "../../lib/alerts/alerts";
import { Command, growFileSystem, renderInstanceCommand } from "../../lib/consul/commands";
import { applyUserData } from "../../lib/instance/user-data-upload";
import { useCleanups } from "../support/runner/cleanup";
import { useTempDir } from "../support/runner/temp-dir";
import { skipFor } from "../support/runner/tools";
import { BootedServers } from "../support/system/booted-servers";
import { Machine } from "../support/system/machine";
import { startWebhookReceiver } from "../support/system/machine-services";
import { requireMachines } from "../support/system/machines-available";
import { checkThreeHealthyVoters, collectUserData } from "../support/system/prod-servers";
import { createVirtualMachine, findVirtualMachineSkipReason, VirtualMachine } from "../support/system/virtual-machine";

/** Generous, because emulation is slow. */
const waitSeconds = 1200;

/** An update allows 90 s for the ACLs. An emulated guest can need longer, because each request starts several processes. */
const patientTimeout = `#!/bin/sh\nshift\nexec /usr/bin/timeout ${waitSeconds} "$@"\n`;

describe("a server on its own kernel, beside two in containers", function () {
  this.timeout("60m").bail(true);
  const servers = new BootedServers();
  const directory = useTempDir();
  const defer = useCleanups();
  const peers: Machine[] = [];
  let vm: VirtualMachine;

  const runCommand = (command: Command): Promise<string> =>
    vm.run("sh", { input: renderInstanceCommand(command), timeout: waitSeconds });

  async function expectHealthyVoter(): Promise<void> {
    // A peer first, because polling would slow an emulated boot.
    await peers[0]?.waitUntil(checkThreeHealthyVoters, waitSeconds);
    await vm.waitUntil("curl -sf http://127.0.0.1:8500/v1/status/leader | grep :8300", waitSeconds);

    equal(await vm.run("systemctl list-units --failed --plain --no-legend 'consul*'"), "");
    doesNotMatch(await vm.run("journalctl --boot --output=cat"), /ordering cycle/);
  }

  before(async function () {
    await requireMachines(this);
    const reason = await findVirtualMachineSkipReason();
    if (reason !== undefined) skipFor(this, reason);

    await servers.createNetwork(defer);
    const { network } = servers;
    const receiver = await startWebhookReceiver(network.sandbox.pid, defer);
    servers.config["consul:alerts"] = JSON.stringify({ webhookUrl: `${receiver.url}/json` });
    servers.config["consul:raftMultiplier"] = "5";

    const [first, ...others] = (await servers.render()).servers;
    ok(first);
    vm = await createVirtualMachine(network, first, directory, defer);
    for (const server of others) {
      peers.push(await network.createMachine({ ...server, disk: await network.createDisk({ ...server, size: 256 }) }));
    }
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed()) console.error(await vm.journal("consul*").catch(String));
  });

  it("formats an encrypted NVMe disk that is plugged in during its first boot, and joins", async () => {
    await vm.boot();
    await vm.waitUntil("journalctl --boot --unit=consul-disk | grep 'no disk with serial'", waitSeconds);
    await Promise.all([vm.attachDisk("nvme"), ...peers.map((peer) => peer.boot({ wait: false }))]);

    await expectHealthyVoter();
    match(await vm.journal("consul-disk.service"), /created a file system on \/dev\/nvme0n1/);
    // mkfs leaves the end of the disk as it was.
    ok(Number(await vm.run("tail -c 1M /dev/nvme0n1 | tr -d '\\0' | wc -c")) > 500_000);
  });

  it("is a voter after a power failure that follows its first start", async () => {
    await vm.run("echo text >/root/unsynced");
    await vm.powerOff();
    await vm.boot("nvme");

    equal((await vm.exec("test -s /root/unsynced")).code, 1);
    await expectHealthyVoter();
    doesNotMatch(await vm.journal("consul-disk.service"), /created a file system/);
  });

  it("keeps an update and its programs through a power failure, and finds the disk as a virtio device", async () => {
    const nodeId = await vm.run("cat /opt/consul/data/node-id");
    servers.config["consul:logLevel"] = "debug";
    const [userData] = collectUserData((await servers.render()).servers).values();
    ok(userData);
    await vm.run("cat >/usr/local/bin/timeout; chmod 755 /usr/local/bin/timeout", { input: patientTimeout });

    // The metadata service keeps the earlier user data, which ECS allows.
    const result = await applyUserData(async (command) => ({ output: await runCommand(command) }), userData, "reload");
    await vm.powerOff();
    deepEqual(result, { output: "reloaded\n" });
    await vm.boot("virtio-blk-pci");

    await expectHealthyVoter();
    match(await vm.run("cat /run/consul.runs"), new RegExp(`^${userData.config} `));
    match(await vm.run("findmnt -no SOURCE /opt/consul"), /^\/dev\/vd/);
    equal(await vm.run("cat /opt/consul/data/node-id"), nodeId);
    equal(await runCommand(sendTestAlert), "sent\n");
  });

  it("grows a full file system after its disk is enlarged, without restarting Consul", async () => {
    const readPid = "systemctl show --value -p MainPID consul";
    const readFreeMiB = async () => Number(await vm.run("df -m --output=avail /opt/consul | tail -n 1"));
    const pid = await vm.run(readPid);
    await vm.run(`fallocate -l ${await readFreeMiB()}M /opt/consul/filler`);
    ok((await readFreeMiB()) <= 1);

    await vm.growDisk(3);
    await runCommand(growFileSystem(3));

    ok((await readFreeMiB()) > 800);
    equal(await vm.run(readPid), pid);
    await expectHealthyVoter();
  });
});
