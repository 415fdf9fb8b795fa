import assert from "assert";
import { spawn } from "child_process";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { createNetwork, Disk, findOrphanedResources, Machine, Network } from "../support/system/machine";
import { requireMachines } from "../support/system/machines-available";

const serial = "bp1smoketest00000001";

/** A minimal version of the program's user data: it writes a file, and a unit that waits for the data disk. */
const renderUserData = (word: string): string => `#cloud-boothook
#!/bin/sh
set -eu
echo "${word}" >>/root/hook
cat >/etc/systemd/system/data.service <<'END'
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/bin/data
END
cat >/usr/local/bin/data <<'END'
#!/bin/sh
set -eu
disk=/dev/disk/by-id/virtio-${serial}
until test -b "$disk"; do sleep 0.2; done
blkid -p "$disk" || mkfs.ext4 -q -L data "$disk"
mkdir -p /data
mount -L data /data
END
chmod 755 /usr/local/bin/data
systemctl daemon-reload
systemctl start --no-block data.service
`;

describe("test machine harness", function () {
  let network: Network;
  let primary: Machine;
  let peer: Machine;
  let disk: Disk;

  before(async function () {
    this.timeout("15m");
    await requireMachines(this);
    network = await createNetwork({ vswitches: ["10.16.190.0/27", "10.16.190.32/27"] });
    primary = await network.createMachine({
      name: "smoke-1",
      address: "10.16.190.28",
      userData: renderUserData("first"),
    });
    peer = await network.createMachine({ name: "smoke-2", address: "10.16.190.40" });
    disk = await network.createDisk({ serial, size: 64 });
    await Promise.all([primary.boot(), peer.boot()]);
  });

  after(async function () {
    this.timeout("1m");
    await (network as Network | undefined)?.destroy();
  });

  it("boots with cloud-init's AliYun data source and the fake metadata service", async () => {
    assert.match(await primary.run("cat /run/cloud-init/result.json"), /"DataSourceAliYunLocal"/);
    assert.equal(await primary.run("grep -E 'WARNING|ERROR|Traceback' /var/log/cloud-init.log || true"), "");
    assert.equal(await primary.run("systemctl --failed --plain --no-legend"), "");
  });

  it("assigns the configured host names and addresses", async () => {
    assert.equal(await primary.run("hostname"), "smoke-1\n");
    assert.equal(await peer.run("hostname"), "smoke-2\n");
    assert.match(await primary.run("ip -4 -br address show eth0"), / 10\.16\.190\.28\/27 /);
    assert.match(await peer.run("ip -4 -br address show eth0"), / 10\.16\.190\.40\/27 /);
  });

  it("routes between vSwitches", async () => {
    await primary.run("ping -c 1 -W 5 10.16.190.40");
    await peer.run("ping -c 1 -W 5 10.16.190.28");
  });

  it("requires a metadata token, which cloud-init obtains", async () => {
    const requests = primary.metadataRequests();
    assert(requests.some(({ method, path }) => method === "PUT" && path === "/latest/api/token"));
    const data = requests.filter(({ path }) => path.endsWith("/user-data"));
    assert(data.length > 0 && data.every(({ token, status }) => token && status === 200));

    const curl = "curl -s -o /dev/null -w '%{http_code}' http://100.100.100.200/latest";
    assert.equal(await primary.run(`${curl}/user-data`), "403");
    assert.equal(await peer.run(`${curl}/meta-data/instance-id`), "403");
  });

  it("exposes a hot-attached disk by its serial", async () => {
    assert.equal(await primary.run("systemctl show -P ActiveState data.service"), "activating\n");
    assert.notEqual((await primary.exec(`test -e /dev/disk/by-id/virtio-${serial}`)).code, 0);

    await primary.attach(disk);

    await primary.waitUntil("systemctl is-active data.service");
    assert.equal((await primary.run("lsblk -dno SERIAL /dev/disk/by-id/virtio-*")).trim(), serial);
    assert.equal((await primary.run("findmnt -no FSTYPE /data")).trim(), "ext4");
    await primary.run("echo kept >/data/file");
  });

  it("runs the boothook from new user data at the next boot, as the same instance", async function () {
    this.timeout("5m");
    const machineId = await primary.run("cat /etc/machine-id");
    const uuid = await primary.run("findmnt -no UUID /data");

    primary.setUserData(renderUserData("second"));
    await primary.shutdown();
    await primary.boot();

    assert.equal(await primary.run("cat /root/hook"), "first\nsecond\n");
    assert.equal(await primary.run("cat /etc/machine-id"), machineId);
    assert.equal(await primary.run("ls /var/lib/cloud/instances"), "i-bp1smoke-1\n");
    await primary.waitUntil("systemctl is-active data.service");
    assert.equal(await primary.run("findmnt -no UUID /data"), uuid);
    assert.equal(await primary.run("cat /data/file"), "kept\n");
  });

  it("keeps the data disk through a power failure and a system disk replacement", async function () {
    this.timeout("5m");
    const uuid = await primary.run("findmnt -no UUID /data");

    await primary.powerOff();
    await primary.replaceSystemDisk();
    await primary.boot();

    assert.equal(await primary.run("cat /root/hook"), "second\n");
    await primary.waitUntil("systemctl is-active data.service");
    assert.equal(await primary.run("findmnt -no UUID /data"), uuid);
    assert.equal(await primary.run("cat /data/file"), "kept\n");
  });

  it("boots without a detached disk, and leaves that disk unchanged", async function () {
    this.timeout("5m");
    await primary.shutdown();
    const before = await disk.checksum();

    await primary.detach(disk);
    await primary.boot();

    assert.equal(await primary.run("systemctl show -P ActiveState data.service"), "activating\n");
    await primary.shutdown();
    assert.equal(await disk.checksum(), before);
  });

  it("serves downloads from the mirror, and injects mirror faults", async () => {
    const sha256 = network.mirror.publish("1.2.3", Buffer.from("not really"));
    const zip = `${network.mirror.url}/1.2.3/consul_1.2.3_linux_${process.arch === "arm64" ? "arm64" : "amd64"}.zip`;

    const sums = await peer.run(`curl -sSf ${network.mirror.url}/1.2.3/consul_1.2.3_SHA256SUMS`);
    assert(sums.startsWith(`${sha256}  consul_1.2.3_linux_`));
    const downloadAndHash = `curl -sSf ${zip} | tee /tmp/zip | sha256sum`;
    assert.equal((await peer.run(downloadAndHash)).split(" ")[0], sha256);
    assert.equal(await peer.run("python3 -m zipfile -e /tmp/zip /tmp && cat /tmp/consul"), "not really");

    await network.mirror.setFault("checksum");
    assert.notEqual((await peer.run(downloadAndHash)).split(" ")[0], sha256);

    await network.mirror.setFault("unreachable");
    assert.equal((await peer.exec(`curl -sS ${zip}`)).code, 7);

    await network.mirror.setFault("none");
    assert.equal((await peer.run(downloadAndHash)).split(" ")[0], sha256);
  });

  it("boots cloud-init 22.4.2 if metadata tokens are optional", async function () {
    this.timeout("15m");
    const bookworm = await network.createMachine({
      name: "smoke-3",
      address: "10.16.190.41",
      release: "bookworm",
      httpTokens: "optional",
      userData: renderUserData("old"),
    });

    await bookworm.boot();

    assert.equal(await bookworm.run("hostname; cat /root/hook"), "smoke-3\nold\n");
    await bookworm.shutdown();
  });

  it("leaves no orphaned resources after destroy", async () => {
    assert.notDeepEqual(findOrphanedResources(network.id), []);
    await network.destroy();
    assert.deepEqual(findOrphanedResources(network.id), []);
  });

  it("leaves no orphaned resources if the test process is killed", async function () {
    this.timeout("5m");
    const script = `
      const { createNetwork } = require(${JSON.stringify(join(__dirname, "../support/system/machine"))});
      createNetwork().then(async (network) => {
        const machine = await network.createMachine({ name: "killed", address: "10.16.190.5" });
        await machine.attach(await network.createDisk({ serial: "killed", size: 16 }));
        await machine.boot();
        process.send(network.id);
      });`;
    const argv = ["-r", "sucrase/register/ts", "-e", script];
    const child = spawn(process.execPath, argv, { stdio: ["ignore", "inherit", "inherit", "ipc"] });
    const id = await new Promise<string>((resolve, reject) => {
      child.once("message", (message) => resolve(message as string));
      child.once("close", (code) => reject(new Error(`the child exited early (${String(code)})`)));
    });
    assert.notDeepEqual(findOrphanedResources(id), []);

    child.kill("SIGKILL");
    for (let second = 0; second < 60 && findOrphanedResources(id).length > 0; second++) await sleep(1000);
    assert.deepEqual(findOrphanedResources(id), []);
  });
});
