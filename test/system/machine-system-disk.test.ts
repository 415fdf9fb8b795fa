import { deepEqual, equal, match, ok } from "assert/strict";
import { delimiter } from "path";
import { createServerCommand } from "../../cli/commands/server/command";
import { createStatusCommand } from "../../cli/commands/status/command";
import type { Status } from "../../cli/health/evaluate";
import { runCommand } from "../support/cli/run-command";
import { runConsul } from "../support/cli/server-commands";
import { findCommand, toScript } from "../support/docs/runbook";
import { fakePulumi } from "../support/fakes/pulumi";
import { WebhookReceiver } from "../support/fakes/webhook-receiver";
import { eventually } from "../support/harness/health";
import { useCleanups } from "../support/runner/cleanup";
import { useTempDir } from "../support/runner/temp-dir";
import { BootedServers } from "../support/system/booted-servers";
import { MachineCloud } from "../support/system/machine-cloud";
import { listenIn, mirrorAddress } from "../support/system/machine-services";
import { requireMachines } from "../support/system/machines-available";

/** Puts the files that a machine writes on a small ext4 file system. Must run before the machine is created. */
const createSmallSystemDisk = `mkdir "$1"; truncate -s 512M "$1.img"; mkfs.ext4 -q -N 4096 "$1.img"; mount -o loop "$1.img" "$1"`;

/** Unlike Debian 13, Ubuntu has /tmp on the system disk. On RPM images, sh is a bash whose here-documents are files. */
const useTemporaryFiles = `install -d -m 1777 /var/other-tmp && mount --bind /var/other-tmp /tmp
  printf '#!/bin/dash\\nBASH_COMPAT=4.4 exec bash --posix "$@"\\n' | install /dev/stdin /usr/local/bin/sh`;

/** As root, so that the reserved blocks are used too. Small files take what large ones leave, and what is freed later. */
const fillBlocks = "cat /dev/zero >big; sync; while :; do head -c 1024 /dev/zero >>small || sleep 0.2; done";
const fillInodes = "i=0; while :; do i=$((i + 1)); true >$i || sleep 0.2; done";

/** cloud-init does not finish on a full disk. */
class ImpatientCloud extends MachineCloud {
  protected override waitsForBoot = false;
}

describe("servers whose system disk is full", function () {
  this.timeout("15m").bail(true);
  const servers = new BootedServers();
  const receiver = new WebhookReceiver();
  const defer = useCleanups();
  const directory = useTempDir();
  const originalPath = process.env.PATH;
  let cloud: MachineCloud;

  async function getStatus(): Promise<Status & { code: number }> {
    let output = "";
    const write = (text: string) => void (output += text);
    const code = await runCommand(createStatusCommand(cloud), ["prod", "--json"], write, write);
    return { code, ...(JSON.parse(output) as Status) };
  }

  async function restartFirstServer(...flags: string[]): Promise<void> {
    let output = "";
    const write = (text: string) => void (output += text);
    const args = ["restart", "consul-1", ...flags, "--stack", "prod", "--yes"];

    equal(await runCommand(createServerCommand(cloud), args, write, write), 0, output);
  }

  async function expectDiskMessages(...expected: RegExp[]): Promise<void> {
    const received: string[] = [];
    const collect = () => {
      received.push(...receiver.takeHeadlines());
      ok(received.length >= expected.length);
    };
    await eventually("a message is missing", collect, 240);

    equal(received.length, expected.length, received.join("\n"));
    for (const pattern of expected) match(received.join("\n"), pattern);
  }

  before(async function () {
    this.timeout("30m");
    await requireMachines(this);
    await servers.createNetwork(defer);
    const { sandbox } = servers.network;
    for (const name of ["consul-1", "consul-2"]) {
      await sandbox.runInSandbox(createSmallSystemDisk, `${sandbox.directory}/machines/${name}`);
    }

    await receiver.listen(await listenIn(`/proc/${sandbox.pid}/ns/net`, mirrorAddress, 8080));
    defer(() => receiver.close());
    servers.config["consul:alerts"] = JSON.stringify({ webhookUrl: `${receiver.url}/json` });
    await servers.boot(512);
    await servers.up();

    fakePulumi(directory, servers.config, (await servers.render()).rawOutputs);
    process.env.PATH = `${directory}${delimiter}${originalPath ?? ""}`;
    cloud = new ImpatientCloud(servers.machines);

    const [first, second] = servers.machines;
    for (const [machine, fill] of [
      [first, fillBlocks],
      [second, fillInodes],
    ] as const) {
      await machine.run(`${useTemporaryFiles}; mkdir /var/filler; cat >/run/fill.sh`, { input: fill });
      await machine.run(
        "systemd-run --unit fill -p WorkingDirectory=/var/filler -p StandardError=null dash /run/fill.sh",
      );
      await machine.waitUntil("! mktemp -d", 120);
    }
    // As before the alert program's first run.
    await second.run("rm -rf /var/lib/consul-alerts");
  });

  afterEach(async function () {
    if (this.currentTest?.state === "failed") console.error(await servers.runOnAll("journalctl -u consul-alerts -n 9"));
  });

  after(() => {
    process.env.PATH = originalPath;
  });

  it("are named by `status`, whose other checks still work", async () => {
    await eventually("status differs", async () => {
      const { code, problems, runbooks, servers: reported } = await getStatus();

      deepEqual(
        problems.map((problem) => problem.split(":")[0]),
        [
          "the system disk of consul-1 is low on disk space (0% free)",
          "the system disk of consul-2 is low on inodes (0% free)",
        ],
      );
      deepEqual(new Set(runbooks), new Set(["docs/runbooks/disk-full.md#free-the-system-disk"]));
      deepEqual({ code, systemDiskFree: reported[0]?.systemDiskFree }, { code: 1, systemDiskFree: 0 });
    });
  });

  it("are named by one alert each, although the alert program cannot save its state", async () => {
    await expectDiskMessages(
      /FIRING. the system disk of consul-1 has 0% free/,
      /FIRING. the system disk of consul-2 has 0% of its inodes free/,
    );

    for (const machine of servers.machines.slice(0, 2)) {
      await machine.run("systemctl start consul-alerts && ! grep -s SystemDisk /var/lib/consul-alerts/state");
    }
  });

  it("still run `exec`", async () => {
    for (const server of ["consul-1", "consul-2"]) {
      const { stdout } = await runConsul({ options: ["--stack", "prod", "--server", server], cloud }, ["members"]);
      match(stdout, /consul-3 .* alive/);
    }
  });

  it("return from a restart and from a reboot", async () => {
    await restartFirstServer();
    await restartFirstServer("--reboot");
  });

  it("are healthy again after the runbook", async () => {
    const [first, second] = servers.machines;
    const quote = (text: string) => toScript(findCommand("docs/runbooks/disk-full.md", "Free the system disk", text));
    match(await first.run(quote("du -h")), /\/var\/filler$/m);
    match(await second.run(quote("du --inodes")), /\/var\/filler$/m);

    await first.run("rm -r /var/filler");
    await second.run("systemctl stop fill && rm -r /var/filler");

    // consul-1 has forgotten its incident in the reboot.
    const checkResolved = () => match(receiver.takeHeadlines().join(), /RESOLVED. the system disk of consul-2/);
    await eventually("the incident is not resolved", checkResolved, 240);

    await restartFirstServer("--reboot");
    await eventually("status has problems", async () => deepEqual((await getStatus()).problems, []), 60);
    await second.run("grep hadLeader /var/lib/consul-alerts/state");
  });
});
