import { deepEqual, equal, match, notEqual } from "assert/strict";
import { execFileSync, spawnSync } from "child_process";
import { createHash } from "crypto";
import { closeSync, copyFileSync, mkdirSync, openSync, readSync, rmSync, truncateSync, writeFileSync } from "fs";
import { join } from "path";
import { readScript } from "../../lib/consul/scripts";
import { printNoise } from "../support/system/noise";
import { installMissingTools } from "../support/system/rootfs";
import { useTempDir } from "../support/runner/temp-dir";

// Runs lib/host/server/disk.sh against loop devices, each run in its own mount namespace, to check which disks it
// formats and which it refuses to touch. machines.test.ts covers the script on booted machines.

const script = readScript("host/server/disk.sh");
const tools = {
  capsh: "libcap2-bin",
  "mkfs.xfs": "xfsprogs",
  pvcreate: "lvm2",
  sgdisk: "gdisk",
  losetup: "mount",
  "mkfs.ext4": "e2fsprogs",
};
const [mib, gib] = [2 ** 20, 2 ** 30];

describe("disk.sh", function () {
  this.timeout("2m");
  const directory = useTempDir();
  /** Mounted at /var/lib, to simulate the system disk. */
  const systemDisk = join(directory, "lib");
  let [disk, device] = ["", ""];

  before(async function () {
    this.timeout("10m");
    const isRoot = process.platform === "linux" && process.getuid?.() === 0;
    const reason = isRoot ? await installMissingTools(tools) : "root on Linux";
    if (reason !== undefined) {
      console.error(`skipped: disks need ${reason}`);
      return this.skip();
    }

    mkdirSync(join(directory, "mnt"));
    mkdirSync(join(directory, "bin"));
    for (const file of ["passwd", "group"]) copyFileSync(`/etc/${file}`, join(directory, file));
    writeFileSync(join(directory, "passwd"), "consul:x:990:990::/opt/consul:/usr/sbin/nologin\n", { flag: "a" });
    writeFileSync(join(directory, "group"), "consul:x:990:\n", { flag: "a" });
  });
  afterEach(detach);

  const shell = (command: string, ...args: string[]) =>
    execFileSync("sh", ["-euc", command, "sh", ...args], { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });

  function detach() {
    if (device !== "") shell('losetup -d "$1"', device);
    [disk, device] = ["", ""];
  }

  /** Attaches a blank data disk and resets the system disk. */
  function attach(size: number) {
    detach();
    rmSync(systemDisk, { recursive: true, force: true });
    mkdirSync(systemDisk);

    disk = join(directory, "disk");
    rmSync(disk, { force: true });
    writeFileSync(disk, "");
    truncateSync(disk, size);
    device = shell('losetup --find --show "$1"', disk).trim();

    // A loop device has no serial number, so a fake lsblk reports one. Like that of util-linux 2.32, it lacks PATH.
    const lsblk = `#!/bin/sh
      case "$*" in *PATH*) echo "lsblk: unknown column: PATH,SERIAL" >&2; exit 1 ;; esac
      echo "$(/bin/lsblk "$@" ${device}) serial"\n`;
    writeFileSync(join(directory, "bin", "lsblk"), lsblk, { mode: 0o755 });
    fakeMetadata({});
  }

  /** Replaces curl with a metadata service that requires a token. @param items by path below meta-data/ */
  function fakeMetadata(items: Readonly<Record<string, string>>) {
    const cases = Object.entries(items).map(([path, value]) => `*/latest/meta-data/${path}) printf '${value}' ;;`);
    const curl = `#!/bin/sh
      case "$*" in *"PUT -H X-aliyun-ecs-metadata-token-ttl-seconds: "*/latest/api/token) exec printf secret ;; esac
      grep -qx "X-aliyun-ecs-metadata-token: secret" || exit 22
      case "$*" in ${cases.join(" ")} *) exit 22 ;; esac`;
    writeFileSync(join(directory, "bin", "curl"), curl, { mode: 0o755 });
  }

  /** Runs the script, then a command in the directory that it mounted. */
  function run(command = ":", id = "serial") {
    const prepare = `
      mount --bind "$1/passwd" /etc/passwd; mount --bind "$1/group" /etc/group; mount --bind "$1/lib" /var/lib
      PATH="$1/bin:$PATH" timeout 100 sh -c "$2" disk.sh ${id} "$1/mnt"
      cd "$1/mnt"; ${command}`;
    const { status, stdout, stderr } = spawnSync(
      "unshare",
      ["--mount", "--propagation", "private", "sh", "-euc", prepare, "sh", directory, script],
      { encoding: "utf8" },
    );
    return { status, stdout, stderr };
  }

  /** Hashes the non-zero chunks of the disk. Hashing the zeros too would take half a minute. */
  function checksum(): string {
    shell('sync "$1"', disk);
    const hash = createHash("sha256");
    const file = openSync(disk, "r");
    const chunk = Buffer.alloc(mib);
    const zeros = Buffer.alloc(mib);

    for (let offset = 0, length = 1; length > 0; offset += length) {
      length = readSync(file, chunk, 0, mib, offset);
      if (chunk.compare(zeros, 0, length, 0, length) !== 0) hash.update(`${offset} `).update(chunk.subarray(0, length));
    }

    closeSync(file);
    return hash.digest("hex");
  }

  const wipe = (from: number, to: number) =>
    shell(
      'dd if=/dev/zero of="$1" bs=1M seek="$2" count="$3" oflag=seek_bytes iflag=count_bytes conv=fsync status=none',
      device,
      String(from),
      String(to - from),
    );

  it("formats a blank 100 GiB disk, and only mounts it on later runs", () => {
    attach(100 * gib);

    const startedAt = Date.now();
    const first = run("echo kept >data/file; stat -c '%U %a' data; df --output=size -BG .");
    const seconds = (Date.now() - startedAt) / 1000;
    console.log(`      100 GiB: scanned, formatted and mounted in ${seconds.toFixed(1)} s`);

    equal(first.status, 0, first.stderr);
    match(first.stdout, /created a file system on \S+, which was empty\nconsul 700\n *1G-blocks\n +9\dG\n/);

    const second = run("cat data/file");
    equal(second.stdout, "kept\n");

    // A new system disk has no record of the data disk. The label identifies the file system.
    rmSync(join(systemDisk, "consul-disk"), { recursive: true });
    equal(run("cat data/file").stdout, "kept\n");
  });

  for (const listing of ["system\nserial", "system/\nserial/\n"]) {
    it(`finds a disk whose serial differs from its ID, in the metadata listing ${JSON.stringify(listing)}`, () => {
      attach(512 * mib);
      writeFileSync(join(directory, "bin", "lsblk"), `echo "${directory}/other system"\n`, { flag: "a" });
      fakeMetadata({ "disks/": listing, "disks/system/id": "d-system", "disks/serial/id": "d-bp131n0q38u3a4zi" });

      const { stdout, stderr } = run("findmnt -no SOURCE .", "bp131n0q38u3a4zi");
      equal(stdout.trim().split("\n").at(-1), device, stderr);
    });
  }

  it("removes a node ID that a power loss left empty, and keeps a valid one", () => {
    const id = "f1c70e5a-0000-4000-8000-000000000001";
    attach(512 * mib);

    run(`printf ${id} >data/node-id`);
    equal(run("cat data/node-id; : >data/node-id").stdout, id);

    match(run("ls data").stdout, /^consul: \S+ is damaged; replacing it\n$/);
  });

  it("removes server metadata that a power loss has damaged, and keeps a valid file", () => {
    const [file, valid] = ["data/server_metadata.json", '{"last_seen_unix":1719273473}'];
    attach(512 * mib);

    run(`printf '${valid}' >${file}`);
    equal(run(`cat ${file}`).stdout, valid);

    for (const damaged of ["", valid.slice(0, 20), "\\0".repeat(valid.length)]) {
      run(`printf '${damaged}' >${file}`);
      match(run("ls data").stdout, /^consul: \S+ is damaged; replacing it\n$/);
    }
  });

  const contents: readonly (readonly [content: string, size: number, write: () => void, hiddenFromBlkid: boolean])[] = [
    ["ext4 without its first 4 KiB", 512 * mib, () => (writeExt4(), wipe(0, 4096)), true],
    ["ext4 without its first 100 MiB", 512 * mib, () => (writeExt4(), wipe(0, 100 * mib)), true],
    [
      "ext4 with 1 KiB blocks without its first 6 MiB",
      512 * mib,
      () => (writeExt4("-b", "1024"), wipe(0, 6 * mib)),
      true,
    ],
    ["XFS without its first sector", 512 * mib, () => (writeXfs(), wipe(0, 512)), true],
    ["XFS without its first 200 MiB", 512 * mib, () => (writeXfs(), wipe(0, 200 * mib)), true],
    ["GPT without its first MiB", 512 * mib, () => (writeGpt(), wipe(0, mib)), true],
    [
      "an MBR",
      512 * mib,
      () => shell('printf "\\125\\252" | dd of="$1" bs=1 seek=510 conv=fsync status=none', device),
      false,
    ],
    ["an LVM volume", 512 * mib, () => writeLvm(), false],
    ["an LVM volume without its label", 512 * mib, () => (writeLvm(), wipe(0, 2048)), true],
    ["a RAID member with metadata 1.0", 512 * mib, () => writeRaid(), true],
    ["Minix, whose magic number has two bytes", 32 * mib, () => shell('mkfs.minix "$1"', device), false],
    [
      "ext4 in a partition, without the first 100 MiB",
      512 * mib,
      () => (shell('mkfs.ext4 -q -E offset=1048576 "$1" 500M', device), wipe(0, 100 * mib)),
      true,
    ],
  ];
  const writeExt4 = (...options: string[]) => shell('d=$1; shift; mkfs.ext4 -q "$@" "$d"', device, ...options);
  const writeXfs = () => shell('mkfs.xfs -q "$1"', device);
  const writeGpt = () => shell('sgdisk --new=1:2048:+64M "$1"', device);
  const writeLvm = () => shell('pvcreate -q --config "devices/use_devicesfile=0" "$1"', device);
  /** Writes md's magic number 8 KiB before the end, so that the test needs no md support in the kernel. */
  const writeRaid = () =>
    shell('printf "\\374\\116\\053\\251" | dd of="$1" bs=512 seek="$2" conv=sync,fsync status=none', device, "1048560");

  for (const [content, size, write, hiddenFromBlkid] of contents) {
    it(`refuses to format a disk that contains ${content}`, () => {
      attach(size);
      write();
      // Confirm which of the script's checks this case exercises. blkid exits with 2 if it finds nothing.
      const blkidCode = spawnSync("blkid", ["-p", device]).status;
      equal(blkidCode === 2, hiddenFromBlkid, `blkid exited with ${String(blkidCode)}`);
      const before = checksum();

      const { status, stderr } = run();

      equal(status, 1);
      match(
        stderr,
        hiddenFromBlkid
          ? /holds damaged data \(\w+ header at byte \d+\); refusing to format it/
          : /is not a Consul data disk .*refusing to format it/,
      );
      equal(checksum(), before);
    });
  }

  const writeNoise = (sizeMiB: number) => shell(`${printNoise("disk", sizeMiB)} 1<>"$1"; sync "$1"`, device);
  const writeBytes = (offset: number, input: Buffer) =>
    execFileSync("dd", [`of=${device}`, "bs=1M", `seek=${offset}`, "oflag=seek_bytes", "conv=fsync", "status=none"], {
      input,
    });

  /** The disk's size, one partition, and a list of bad sectors. */
  function writeAtariTable(): void {
    writeBytes(0x1c2, Buffer.from("00008000" + "014c4e58" + "00000002" + "00001000", "hex"));
    writeBytes(0x1f6, Buffer.from("00000001" + "00000001", "hex"));
    match(shell('blkid -p "$1"', device), /PTTYPE="atari"/);
  }

  const newDisks: Readonly<Record<string, () => unknown>> = {
    noise: () => undefined,
    "noise after zeros": () => wipe(0, mib),
    "noise that looks like an Atari partition table": writeAtariTable,
    "noise that ends like a JMicron RAID member": () => writeBytes(32 * mib - 512, Buffer.from("JM")),
    ones: () => writeBytes(0, Buffer.alloc(32 * mib, 0xff)),
    "ext4's magic number, repeated": () => writeBytes(0, Buffer.alloc(32 * mib, "53ef", "hex")),
    "an MBR's magic number, repeated": () => writeBytes(0, Buffer.alloc(32 * mib, "55aa", "hex")),
  };

  for (const [content, editNoise] of Object.entries(newDisks)) {
    it(`formats a new disk that reads as ${content}, and mounts it again after an image change`, () => {
      attach(32 * mib);
      writeNoise(32);
      editNoise();

      const { status, stderr } = run("echo kept >data/file");
      equal(status, 0, stderr);

      rmSync(join(systemDisk, "consul-disk"), { recursive: true });
      equal(run("cat data/file").stdout, "kept\n");
    });
  }

  it("takes 1,000 disks of seeded noise for new, half of them with a two-byte magic number", () => {
    const program = join(__dirname, "../support/system/noise_disks.py");
    const env = { ...process.env, PYTHONPATH: join(__dirname, "../../lib/host/server") };

    const output = execFileSync("python3", ["-B", program, join(directory, "noise")], { env, encoding: "utf8" });

    deepEqual(JSON.parse(output), { new: 1000 });
  });

  it("refuses its own disk after an image change if the first 100 MiB read as noise again", () => {
    attach(256 * mib);
    writeNoise(256);
    equal(run("echo kept >data/file").status, 0);
    rmSync(join(systemDisk, "consul-disk"), { recursive: true });
    writeNoise(100);
    writeAtariTable();
    const before = checksum();

    match(run().stderr, /holds damaged data \(ext4 header at byte \d+\); refusing to format it/);
    equal(checksum(), before);

    shell('blkdiscard -f -z "$1"', device);
    equal(run().status, 0, "the manual's fix");
  });

  it("detects ext4 by a backup superblock, as fsck does", () => {
    attach(512 * mib);
    writeExt4("-b", "1024");
    wipe(0, 4096);
    // e2fsck exits with 8 if it finds no file system.
    notEqual(spawnSync("e2fsck", ["-n", "-b", "8193", disk]).status, 8);
    const before = checksum();

    equal(run().status, 1);
    equal(checksum(), before);
  });

  it("refuses to format a disk that it cannot read", () => {
    attach(64 * mib);
    // A loop device returns I/O errors beyond the end of its backing file.
    truncateSync(disk, 30 * mib);

    const { status, stderr } = run();

    equal(status, 1);
    match(stderr, /cannot inspect \S+ \(.*(unreadable after byte \d+|Input\/output error)\); refusing to format it/);
    notEqual(spawnSync("blkid", ["-p", device]).status, 0);
  });

  it("never formats a disk that was in use on this instance, even if it is blank now", () => {
    attach(64 * mib);
    equal(run().status, 0);
    wipe(0, 64 * mib);

    const { status, stderr } = run();

    equal(status, 1);
    match(stderr, /was in use on this instance but has no file system now; refusing to format it/);
    notEqual(spawnSync("blkid", ["-p", device]).status, 0);
  });

  it("formats a previously blank disk again if a power failure interrupted formatting", () => {
    attach(64 * mib);
    mkdirSync(join(systemDisk, "consul-disk"));
    writeFileSync(join(systemDisk, "consul-disk", "serial"), "begun\n");
    writeExt4();
    wipe(0, 4096);

    equal(run("echo x >data/file").status, 0);
    match(shell('cat "$1"', join(systemDisk, "consul-disk", "serial")), /^used$/m);
  });

  it("mounts a formatted disk even if it cannot record the state on the system disk", () => {
    attach(64 * mib);
    equal(run("echo kept >data/file").status, 0);
    rmSync(join(systemDisk, "consul-disk"), { recursive: true });
    writeFileSync(join(systemDisk, "consul-disk"), "in the way");

    const { status, stdout, stderr } = run("cat data/file");

    equal(status, 0);
    equal(stdout, "kept\n");
    match(stderr, /cannot record in/);
  });

  it("does not format a disk if it cannot record the state on the system disk", () => {
    attach(64 * mib);
    writeFileSync(join(systemDisk, "consul-disk"), "in the way");

    notEqual(run().status, 0);
    equal(spawnSync("blkid", ["-p", device]).status, 2);
  });

  it("resizes the mounted file system after the disk grows, and prints nothing otherwise", function () {
    // ext4 requires this capability, and a namespace cannot grant it.
    if (!hasCapability("CAP_SYS_RESOURCE")) {
      console.error("skipped: root on this host cannot resize a mounted file system (CAP_SYS_RESOURCE)");
      return this.skip();
    }
    attach(64 * mib);
    const { status, stdout, stderr } = run(
      `${printSize}; ${grow}; truncate -s 256M "$1/disk"; losetup -c ${device}; ${printSize}; ${grow}; ${printSize}; ${grow}`,
    );

    equal(status, 0, stderr);
    match(
      stdout,
      /^[^]*empty\n +5\dM\n +5\dM\nconsul-disk: resized the file system: .* is now \d+ .* blocks long\.\n+ +2[34]\dM\n$/,
    );
  });

  it("reports a failed resize, and still mounts the file system", () => {
    attach(64 * mib);
    equal(run().status, 0);
    const fakeResize2fs = join(directory, "bin", "resize2fs");
    writeFileSync(fakeResize2fs, "#!/bin/sh\necho 'resize2fs: no way' >&2\nexit 1\n", { mode: 0o755 });

    const mounted = run("ls -d data");
    const growOnly = run(`PATH="$1/bin:$PATH" ${grow}`);
    rmSync(fakeResize2fs);

    equal(mounted.stdout, "data\n");
    equal(growOnly.status, 1);
    for (const { stderr } of [mounted, growOnly]) {
      match(stderr, /cannot resize the file system: resize2fs: no way/);
    }
  });

  const printSize = "df --output=size -BM . | tail -n 1";
  const grow = `sh -c "$2" disk.sh grow "$1/mnt"`;
  const hasCapability = (capability: string) =>
    shell("capsh --decode=$(awk '/CapEff/ { print $2 }' /proc/self/status)").includes(capability.toLowerCase());
});
