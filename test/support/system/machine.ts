/**
 * Simulated ECS instances ("machines"): systemd in a systemd-nspawn container, cloud-init with its AliYun data source,
 * a network with a fake metadata service, and attachable data disks. Requires root.
 *
 * Everything runs in a sandbox: a process that is PID 1 of its own PID, mount and network namespaces, and that exits
 * when its stdin is closed. So the machines stop whenever the test process exits, even on SIGKILL, and their mounts,
 * bridges and disks disappear with the namespaces. The sandbox's parent waits outside and removes what is not
 * namespaced: a cgroup, loop devices and an empty directory.
 *
 * What it takes for a guest to look like an ECS instance (each found by experiment):
 * - DMI: ds-identify and cloud-init read /sys/class/dmi/id/product_name. sysfs does not allow new directories, and
 *   Linux 6.18 rejects an overlay on sysfs. So a tmpfs covers /sys/class, with its own `dmi` and a bind mount of every
 *   other class. Devices added later still appear, and links into /sys/devices work.
 * - Container detection: both ignore DMI in a container. PID 1 must know that it runs in one (it reads
 *   /run/host/container-manager), but other processes must not. So `container` is removed from PID 1's environment, a
 *   fake systemd-detect-virt earlier on PATH prints "kvm", and cloud-init's generator gets a VM's
 *   SYSTEMD_VIRTUALIZATION.
 * - BPF: nspawn denies BPF by default, and systemd then silently ignores IPAddressDeny and the device rules of
 *   PrivateDevices. The units must be tested with both, so the harness allows BPF.
 * - cgroups: nspawn always sees the unified hierarchy, which systemd 257 requires, whatever the host uses.
 *
 * Data disks are loop devices, because a kernel without modules has no disk type with a serial number (virtio, SCSI,
 * NVMe, nbd, null_blk). Loop devices have no serial and udev does not run in a container, so the harness creates what
 * udev would: the device node, /dev/disk/by-id/virtio-<serial>, and the udev database entry that lsblk reads. The
 * layers above (blkid, mkfs, mount by label, resize) are real. udev's by-label links are not simulated; `mount -L` then
 * scans the labels itself, as it does if udev is slow.
 */
import { ChildProcess, execFile, spawn } from "child_process";
import { randomBytes } from "crypto";
import { existsSync, lstatSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "fs";
import { appendFile, mkdir, writeFile } from "fs/promises";
import { tmpdir } from "os";
import { basename, dirname, join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { logToStderr } from "../../../cli/tools/progress";
import { Pending, poll, PollOptions } from "../../../lib/util/poll";
import { cidrContains, getAddressRange } from "../../../lib/util/ip";
import { getPauseAfterSlowCheck } from "../harness/pacing";
import { guestGoEnv } from "../runner/go-runtime";
import {
  Metadata,
  metadataAddress,
  Mirror,
  mirrorAddress,
  ServedRequest,
  startMetadataService,
  startMirror,
} from "./machine-services";
import { printNoise } from "./noise";
import { DebianRelease, getRootfs, Progress } from "./rootfs";

export interface ExecResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface ExecOptions {
  readonly timeout?: number;
  readonly input?: string;
}

/** A data disk. It survives reboots and system disk replacements, and is destroyed with its network. */
export interface Disk {
  /** The serial number. On ECS this is the disk ID without "d-". */
  readonly serial: string;
  /** The kernel's device name, such as loop3. It is the same inside the machine. */
  readonly device: string;
  /** SHA-256 of the whole disk. Stop the machine first: a mounted file system may have unwritten changes. */
  checksum(): Promise<string>;
  /** Like ResizeDisk with `type: online`: takes effect immediately, even in a running machine. `size` is in MiB. */
  grow(size: number): Promise<void>;
}

export interface DiskOptions {
  readonly serial: string;
  /** In MiB. */
  readonly size: number;
}

export interface MachineOptions {
  /** The host name. Also used in error messages. */
  readonly name: string;
  /** Private address, in one of the network's vSwitches. */
  readonly address: string;
  /** Defaults to an ID derived from the name. */
  readonly instanceId?: string;
  readonly userData?: string;
  /** Arrives during the first boot, as with `attach`. */
  readonly disk?: Disk;
  /** Defaults to "required", which cloud-init 22.4.2 (bookworm) does not support. */
  readonly httpTokens?: "required" | "optional";
  /** Defaults to trixie. */
  readonly release?: DebianRelease;
}

export interface Shell {
  /**
   * Runs a bash command as root, with `input` on stdin (default: empty). After `timeout` seconds (default 60) the
   * command is killed and the exit code is 124.
   */
  exec(command: string, options?: ExecOptions): Promise<ExecResult>;
  /** Like `exec`, but returns stdout. @throws with stdout and stderr, if the command fails */
  run(command: string, options?: ExecOptions): Promise<string>;
  /** Retries a command until it succeeds, and returns its stdout. @throws after `timeout` seconds (default 60) */
  waitUntil(command: string, timeout?: number): Promise<string>;
  /** A unit's log messages from the current boot. */
  journal(unit: string): Promise<string>;
}

export interface Machine extends Shell {
  readonly name: string;
  readonly address: string;
  /** The machine's requests to the metadata service, across all boots. */
  metadataRequests(): readonly ServedRequest[];
  /** Sets what the metadata service serves. It runs at the next boot. */
  setUserData(text: string | undefined): void;
  /** Sets the RAM role whose credentials the metadata service serves. */
  setRole(name: string | undefined): void;
  /** Like ModifyInstanceMetadataOptions: takes effect immediately. */
  setMetadataTokens(tokens: "required" | "optional"): void;
  /**
   * Starts the machine and waits until cloud-init has finished, with any result. `wait: false` waits only for PID 1.
   * @throws with the last console output, if cloud-init takes more than three minutes
   */
  boot(options?: { wait?: boolean }): Promise<void>;
  /** Waits until cloud-init has finished for the current boot. */
  waitForCloudInit(): Promise<void>;
  /** An ACPI shutdown: systemd stops every unit. @throws if this takes more than two minutes */
  shutdown(): Promise<void>;
  /**
   * Simulates a power failure by killing every process. Unsynced writes are not lost, because the page cache belongs to
   * the host.
   */
  powerOff(): Promise<void>;
  /** Like ModifyInstanceVpcAttribute, within the vSwitch. The machine must be stopped. */
  setAddress(address: string): Promise<void>;
  /** Unplugs or plugs in the network cable. Without it, a stopped machine's address still refuses connections. */
  setConnected(connected: boolean): Promise<void>;
  /** Like ReplaceSystemDisk: keeps the instance ID, address and data disks. The machine must be stopped. */
  replaceSystemDisk(release?: DebianRelease): Promise<void>;
  /**
   * Like AttachDisk and DetachDisk. The machine may be running or stopped. ECS boots a new instance before a disk can be
   * attached, so if the system disk has never booted, the disk arrives only once the boot is waiting for it.
   */
  attach(disk: Disk): Promise<void>;
  detach(disk: Disk): Promise<void>;
  /** The console output of PID 1, across all boots. */
  console(): string;
}

export interface Network {
  /** Identifies the network's resources on the host. */
  readonly id: string;
  readonly mirror: Mirror;
  /** For adding hosts other than machines to the network. */
  readonly sandbox: SandboxContext;
  createMachine(options: MachineOptions): Promise<Machine>;
  /** Two disks may share a serial, but not within one machine. */
  createDisk(options: DiskOptions): Promise<Disk>;
  /** Stops every machine and removes all resources. Idempotent. */
  destroy(): Promise<void>;
}

/** The sandbox's parent: sets up mounts, waits for the sandbox, then cleans up. $1 is the ID, $2 the directory. */
const sandboxScript = `
set -eu
trap '' INT TERM HUP
mount -t tmpfs -o mode=0755 tmpfs "$2"
mount -t tmpfs -o mode=0755 tmpfs /run
mkdir -p /run/netns /run/systemd/nspawn
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mkdir "/sys/fs/cgroup/$1"
unshare --pid --net --mount --fork --kill-child=KILL --mount-proc sh -euc '
  echo 0 >"/sys/fs/cgroup/$1/cgroup.procs"
  ip link set lo up
  echo 1 >/proc/sys/net/ipv4/ip_forward
  echo ready
  while read -r _; do :; done
' sh "$1" || :
losetup --noheadings --output NAME,BACK-FILE | grep -F "$1" | while read -r device _; do losetup -d "$device"; done || :
for _ in 1 2 3 4 5 6 7 8 9 10; do
  find "/sys/fs/cgroup/$1" -depth -type d -exec rmdir {} + 2>/dev/null && break
  sleep 0.5
done
umount -l "$2"
rmdir "$2"
`;

/** The guest's kernel command line, which hides the host's. */
const kernelCommandLine = "BOOT_IMAGE=/boot/vmlinuz root=LABEL=root ro console=tty0 console=ttyS0,115200n8\n";

/** Runs before systemd, in place of the hypervisor and its firmware. */
const initScript = `#!/bin/sh
set -e
# Private: a shared mount would get the tmpfs too.
mkdir /run/class
mount --make-private --bind /sys/class /run/class
mount -t tmpfs -o mode=0755 tmpfs /sys/class
cp -r /run/ecs/dmi /sys/class
for class in /run/class/*; do
  name=/sys/class/\${class##*/}
  if test -e "$name"; then continue; fi
  if test -L "$class"; then cp -P "$class" "$name"; continue; fi
  if test -d "$class"; then mkdir "$name"; else : >"$name"; fi
  mount --bind "$class" "$name"
done
mount -o remount,bind,ro /sys/class
umount /run/class
rmdir /run/class
mount --bind /run/ecs/cmdline /proc/cmdline
# Writable, as usual in a separate network namespace. dhcpcd sets some of these.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
/run/ecs/disks.sh
mkdir -p /run/systemd/system.conf.d
printf '[Manager]\\nDefaultEnvironment=${guestGoEnv.join(" ")}\\n' >/run/systemd/system.conf.d/go.conf
unset container
exec /lib/systemd/systemd
`;

/** Replaces udev: populates /dev from /run/ecs/disks, which has a line per disk (name, major, minor, serial). */
const disksScript = `#!/bin/sh
set -e
mkdir -p /dev/disk/by-id /run/udev/data
rm -f /dev/disk/by-id/virtio-* /dev/loop[0-9]* /run/udev/data/b7:*
while read -r name major minor serial; do
  mknod -m 0660 "/dev/$name" b "$major" "$minor"
  ln -s "../../$name" "/dev/disk/by-id/virtio-$serial"
  printf 'I:1\\nE:ID_SERIAL=%s\\n' "$serial" >"/run/udev/data/b$major:$minor"
done </run/ecs/disks
`;

const detectVirtScript = `#!/bin/sh
case " $* " in *" --container "* | *" -c "*) exit 1 ;; *" -q "* | *" --quiet "*) ;; *) echo kvm ;; esac
`;

const generatorScript = `#!/bin/sh
SYSTEMD_VIRTUALIZATION=vm:kvm exec /lib/systemd/system-generators/cloud-init-generator "$@"
`;

/** A company's image may include Docker. Its bridge is a second private address, so Consul cannot choose one itself. */
const addDockerBridge = `ip -n "$1" link add docker0 up type bridge
ip -n "$1" address add 172.17.0.1/16 dev docker0`;

/** How long a new instance waits for its data disk. */
const attachDelayMs = 2000;

const capabilities = "CAP_NET_ADMIN,CAP_IPC_LOCK,CAP_BPF,CAP_PERFMON,CAP_SYSLOG";

export function execute(command: string, argv: readonly string[], input = ""): Promise<ExecResult> {
  return new Promise((resolve, reject) => {
    const child = execFile(command, argv, { maxBuffer: 1 << 28 }, (error, stdout, stderr) => {
      if (error && typeof error.code !== "number") {
        reject(new Error(`${command} did not return an exit code: ${error.message}`));
      } else resolve({ code: error ? Number(error.code) : 0, stdout, stderr });
    });
    // A process may exit without reading its input.
    child.stdin?.on("error", () => undefined).end(input);
  });
}

/** Returns the first child of a process, if it has any. */
export function findChild(pid: number): number | undefined {
  for (const entry of readdirSync("/proc")) {
    if (!/^\d+$/.test(entry)) continue;
    try {
      // "pid (name) state ppid": the name may contain any character.
      const parent = /^.*\) \S (\d+) /s.exec(readFileSync(`/proc/${entry}/stat`, "utf8"))?.[1];
      if (Number(parent) === pid) return Number(entry);
    } catch {
      // The process has exited in the meantime.
    }
  }
  return undefined;
}

/** Whether a process is PID 1 of a third PID namespace, inside those of the host and the sandbox. */
function isGuestInit(pid: number | undefined): boolean {
  try {
    return pid !== undefined && /^NSpid:\t\d+\t\d+\t1$/m.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}

function waitForValue<T>(
  seconds: number,
  probe: () => T | undefined | Promise<T | undefined>,
  intervalMs: PollOptions<T>["intervalMs"] = 100,
): Promise<T | undefined> {
  const check = async () => (await probe()) ?? new Pending("no value yet");
  return poll<T | undefined>(check, { timeoutMs: seconds * 1000, intervalMs, onTimeout: () => undefined });
}

const hasExited = (child: ChildProcess): boolean => child.exitCode !== null || child.signalCode !== null;

const formatAddress = (n: number): string => [24, 16, 8, 0].map((shift) => Math.floor(n / 2 ** shift) % 256).join(".");

/** The gateway of a vSwitch is the third address from its end. */
export const getGateway = (cidr: string): string => formatAddress(getAddressRange(cidr)[1] - 2);

/**
 * Creates a routed network with a bridge per vSwitch, DHCP, a fake metadata service and a download mirror.
 * @param options `vswitches` are CIDRs (default 10.16.190.0/24); `progress` defaults to stderr
 * @throws if the host does not support this (see machines-available.ts)
 */
export async function createNetwork(
  options: { vswitches?: readonly string[]; progress?: Progress } = {},
): Promise<Network> {
  const { vswitches = ["10.16.190.0/24"], progress = logToStderr } = options;
  const directory = mkdtempSync(join(tmpdir(), "consul-machines-"));
  const id = basename(directory);
  // Detached, so that Ctrl-C reaches only the tests, which then shut the sandbox down cleanly.
  const sandbox = spawn(
    "unshare",
    ["--mount", "--propagation", "private", "sh", "-c", sandboxScript, "sh", id, directory],
    {
      // Without the test run's ID, so that the watchdog of test-run.ts lets it clean up.
      env: { ...process.env, CONSUL_TEST_RUN: undefined },
      stdio: ["pipe", "pipe", "pipe"],
      detached: true,
    },
  );
  let sandboxErrors = "";
  sandbox.stderr.on("data", (data: Buffer) => (sandboxErrors += data.toString()));
  await new Promise<void>((resolve, reject) => {
    sandbox.stdout.once("data", () => resolve());
    sandbox.once("error", reject);
    sandbox.once("close", () => reject(new Error(`cannot create a network for machines: ${sandboxErrors.trim()}`)));
  }).catch((error: unknown) => {
    rmSync(directory, { recursive: true, force: true });
    throw error;
  });

  // The first unshare has exec'd sh, which runs another unshare, which runs the sandbox.
  const inner = findChild(sandbox.pid ?? 0);
  const pid = inner && findChild(inner);
  if (!pid) throw new Error(`the machines' sandbox exited immediately: ${sandboxErrors.trim()}`);

  const root = `/proc/${pid}/root`;
  const runInSandbox = async (script: string, ...argv: string[]): Promise<string> => {
    const nsenterArgs = ["-t", String(pid), "-m", "-n", "-p", "--", "sh", "-euc", script, "sh", ...argv];
    const result = await execute("nsenter", nsenterArgs);
    if (result.code !== 0) throw new Error(`cannot prepare machines (${script.trim()}): ${result.stderr.trim()}`);
    return result.stdout.trim();
  };

  const machines: Metadata[] = [];
  const netns = `/proc/${pid}/ns/net`;
  const running = new Set<ChildProcess>();
  let destroyed: Promise<void> | undefined;
  const closers: (() => Promise<void>)[] = [];

  const destroy = (): Promise<void> =>
    (destroyed ??= (async () => {
      sandbox.stdin.end();
      for (const close of closers) await close();
      if (!hasExited(sandbox)) await new Promise((resolve) => sandbox.once("close", resolve));
      for (const child of running) if (!hasExited(child)) await new Promise((resolve) => child.once("close", resolve));
    })());

  try {
    await runInSandbox(`ip address add ${metadataAddress}/32 dev lo; ip address add ${mirrorAddress}/32 dev lo`);
    for (const [index, cidr] of vswitches.entries()) {
      const bridge = `vsw${index}`;
      const address = `${getGateway(cidr)}/${cidr.split("/")[1] ?? ""}`;
      await runInSandbox(`ip link add ${bridge} type bridge forward_delay 0; ip address add ${address} dev ${bridge}
        ip link set ${bridge} up`);
    }
    await runInSandbox('mkdir "$1/dhcp" "$1/disks" "$1/machines"', directory);
    const dnsmasq = spawn(
      "nsenter",
      ["-t", String(pid), "-m", "-n", "-p", "--", "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null"].concat(
        ["--port=0", "--user=root", "--group=root", "--pid-file=", "--dhcp-authoritative", "--no-ping"],
        [`--dhcp-leasefile=${directory}/leases`, `--dhcp-hostsdir=${directory}/dhcp`, "--log-facility=-"],
        vswitches.map(
          (cidr) => `--dhcp-range=${formatAddress(getAddressRange(cidr)[0])},static,${getNetmask(cidr)},infinite`,
        ),
        // Advertise no DNS servers: this network has none.
        ["--dhcp-option=6"],
      ),
      { stdio: ["ignore", "ignore", "pipe"], detached: true },
    );
    let dhcpLog = "";
    dnsmasq.stderr.on("data", (data: Buffer) => (dhcpLog += data.toString()));
    running.add(dnsmasq);
    if (
      !(await waitForValue(10, () => (hasExited(dnsmasq) || dhcpLog.includes("DHCP") ? true : undefined))) ||
      hasExited(dnsmasq)
    ) {
      throw new Error(`dnsmasq did not start: ${dhcpLog.trim()}`);
    }

    const metadata = await startMetadataService(netns, () => machines);
    closers.push(() => metadata.close());
    const mirror = await startMirror(netns);
    closers.push(() => mirror.close());

    const context: SandboxContext = {
      id,
      pid,
      directory,
      root,
      runInSandbox,
      nsenterArgs: ["-t", String(pid), "-m", "-n", "-p"],
      running,
      imageAdditions: new Map(),
      machinesWithDocker: new Set(["consul-1"]),
      progress,
    };
    return {
      id,
      mirror,
      sandbox: context,
      destroy,
      createDisk: (disk) => createDisk(context, disk),
      createMachine: (machineOptions) => {
        const index = vswitches.findIndex((cidr) => cidrContains(cidr, machineOptions.address));
        const cidr = vswitches[index];
        if (!cidr) {
          throw new Error(
            `${machineOptions.name}: ${machineOptions.address} is in no vSwitch (${vswitches.join(", ")})`,
          );
        }
        const machineMetadata: Metadata = {
          instanceId: machineOptions.instanceId ?? `i-bp1${machineOptions.name}`,
          hostname: machineOptions.name,
          address: machineOptions.address,
          mac: `00:16:3e:${randomBytes(3)
            .toString("hex")
            .replace(/..(?=.)/g, "$&:")}`,
          cidr,
          netmask: getNetmask(cidr),
          userData: machineOptions.userData,
          httpTokens: machineOptions.httpTokens ?? "required",
        };
        machines.push(machineMetadata);
        return createMachine(context, `vsw${index}`, machineMetadata, machineOptions, metadata.requests);
      },
    };
  } catch (error) {
    await destroy();
    throw error;
  }
}

const getNetmask = (cidr: string): string => {
  const [first, last] = getAddressRange(cidr);
  return formatAddress(2 ** 32 - (last - first + 1));
};

/** Shared by the machines and disks of a network. */
export interface SandboxContext {
  readonly id: string;
  /** The host PID of the sandbox's first process. */
  readonly pid: number;
  /** Scratch directory: a tmpfs that only the sandbox sees. */
  readonly directory: string;
  /** The sandbox's root directory as a path on the host. */
  readonly root: string;
  runInSandbox(script: string, ...argv: string[]): Promise<string>;
  /** The nsenter arguments that run a process inside the sandbox. */
  readonly nsenterArgs: readonly string[];
  readonly running: Set<ChildProcess>;
  /** Text that is appended to files of every new system disk, by path. */
  readonly imageAdditions: Map<string, string>;
  /** The names of those that are created with Docker's bridge. */
  readonly machinesWithDocker: Set<string>;
  readonly progress: Progress;
}

/** Appends text to a file of every system disk that is created from now on. */
export function appendToImage({ imageAdditions }: SandboxContext, path: string, text: string): void {
  imageAdditions.set(path, (imageAdditions.get(path) ?? "") + text);
}

/** Lists a network's resources that still exist on the host: processes, mounts, devices, cgroups and files. */
export function findOrphanedResources(id: string): string[] {
  const found: string[] = [];
  const directory = join(tmpdir(), id);
  for (const entry of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      const text = readFileSync(`/proc/${entry}/cgroup`, "utf8") + readFileSync(`/proc/${entry}/cmdline`, "utf8");
      if (text.includes(id)) found.push(`process ${entry}: ${text.replace(/\0/g, " ")}`);
    } catch {
      // The process has exited in the meantime.
    }
  }
  for (const line of readFileSync("/proc/self/mountinfo", "utf8").split("\n")) {
    if (line.includes(id)) found.push(`mount ${line}`);
  }
  for (const device of readdirSync("/sys/block").filter((name) => name.startsWith("loop"))) {
    const file = `/sys/block/${device}/loop/backing_file`;
    if (existsSync(file) && readFileSync(file, "utf8").includes(id)) found.push(`device ${device}`);
  }
  for (const group of ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"].map((mount) => join(mount, id))) {
    if (existsSync(group)) found.push(`cgroup ${group}`);
  }
  if (existsSync(directory)) found.push(`directory ${directory}`);
  return found;
}

async function createDisk(sandbox: SandboxContext, { serial, size }: DiskOptions): Promise<Disk> {
  // The file name includes the ID, because the host sees only the path relative to the sandbox's tmpfs.
  const file = `${sandbox.directory}/disks/${sandbox.id}-${randomBytes(4).toString("hex")}`;
  const create = `${printNoise(serial, size)} >"$1"`;
  const path = await sandbox.runInSandbox(`${create}; losetup --find --show "$1"`, file);
  return {
    serial,
    device: basename(path),
    checksum: async () => (await sandbox.runInSandbox('sync "$1"; sha256sum "$1"', file)).split(" ")[0] ?? "",
    grow: async (newSize) =>
      void (await sandbox.runInSandbox(`truncate -s ${newSize}M "$1"; losetup -c "$2"`, file, path)),
  };
}

export function createShell(name: string, exec: Shell["exec"]): Shell {
  const shell: Shell = {
    exec,
    async run(command, options) {
      const { code, stdout, stderr } = await exec(command, options);
      if (code !== 0) throw new Error(`"${command}" on ${name} failed (${code}): ${stderr.trim()} ${stdout.trim()}`);
      return stdout;
    },
    async waitUntil(command, timeout = 60) {
      let last: ExecResult | undefined;
      const probe = async (): Promise<string | undefined> => {
        last = await exec(command, { timeout });
        return last.code === 0 ? last.stdout : undefined;
      };

      const startedAt = performance.now();
      const done = await waitForValue(timeout, probe, () => getPauseAfterSlowCheck(startedAt));
      if (done !== undefined) return done;
      throw new Error(
        `"${command}" on ${name} failed for ${timeout} s: ${last?.stderr.trim() ?? ""} ${last?.stdout.trim() ?? ""}`,
      );
    },
    journal: (unit) => shell.run(`journalctl --boot --unit='${unit}' --no-pager --output=cat`),
  };
  return shell;
}

async function createMachine(
  sandbox: SandboxContext,
  bridge: string,
  metadata: Metadata,
  options: MachineOptions,
  requests: readonly ServedRequest[],
): Promise<Machine> {
  const { name, address } = options;
  const home = `${sandbox.directory}/machines/${name}`;
  const bridgePort = `to-${address.split(".").slice(2).join("-")}`;
  const disks = new Map<string, Disk>();
  /** The disks that wait for the first boot. Undefined once the system disk has booted. */
  let lateDisks: Map<string, Disk> | undefined;
  let lateAttachment = Promise.resolve();
  let nspawn: ChildProcess | undefined;
  let initPid: number | undefined;
  let output = "";

  const write = (path: string, text: string, mode = 0o644): Promise<void> =>
    writeFile(`${sandbox.root}${home}/${path}`, text, { mode });

  const writeDhcpHost = (): Promise<void> =>
    writeFile(`${sandbox.root}${sandbox.directory}/dhcp/${name}`, `${metadata.mac},${metadata.address},infinite\n`);

  const createSystemDisk = async (release: DebianRelease): Promise<void> => {
    const base = await getRootfs(release, sandbox.progress);
    await sandbox.runInSandbox(
      `cd "$1"; ! mountpoint -q root || umount root; rm -rf upper work; mkdir -p root upper work
       mount -t overlay -o "lowerdir=$2,upperdir=upper,workdir=work" overlay root`,
      home,
      base,
    );

    for (const [path, text] of sandbox.imageAdditions) {
      const file = `${sandbox.root}${home}/root${path}`;
      await mkdir(dirname(file), { recursive: true });
      await appendFile(file, text);
    }
    lateDisks ??= new Map();
  };

  const writeDisks = async (): Promise<void> => {
    const lines = [...disks.values()].map(({ device, serial }) => {
      const numbers = readFileSync(`/sys/block/${device}/dev`, "utf8").trim().replace(":", " ");
      return `${device} ${numbers} ${serial}\n`;
    });
    await write("ecs/disks", lines.join(""));
    if (findInitPid() !== undefined) await machine.run("/run/ecs/disks.sh");
  };

  /** Returns the host PID of the guest's PID 1, or undefined if the guest is stopped. It changes with every boot. */
  const findInitPid = (): number | undefined => {
    if (!nspawn?.pid || hasExited(nspawn)) return undefined;
    // The search blocks the event loop, and so the fake metadata service, for which cloud-init waits only 5 s.
    if (isGuestInit(initPid)) return initPid;

    // The child of nsenter is systemd-nspawn, whose child is the guest.
    const supervisor = findChild(nspawn.pid);
    initPid = supervisor && findChild(supervisor);
    return isGuestInit(initPid) ? initPid : undefined;
  };

  /** Does not follow a link, which would resolve on the host. */
  const guestHas = (path: string): boolean => {
    try {
      lstatSync(`/proc/${findInitPid() ?? 0}/root${path}`);
      return true;
    } catch {
      return false;
    }
  };

  /** The file is in /run, so it cannot be from an earlier boot. */
  const isCloudInitDone = (): boolean => guestHas("/run/cloud-init/result.json");

  const attachLate = async (late: readonly Disk[]): Promise<void> => {
    const isStopped = (): boolean => findInitPid() === undefined;
    const isWaiting = (): boolean => guestHas("/run/systemd/units/invocation:consul-disk.service");
    await waitForValue(Infinity, () => (isStopped() || isWaiting() || isCloudInitDone() ? true : undefined));
    await sleep(attachDelayMs);

    for (const disk of late) disks.set(disk.serial, disk);
    await writeDisks();
  };

  const waitForExit = async (seconds: number): Promise<boolean> => {
    const child = nspawn;
    return !child || (await waitForValue(seconds, () => (hasExited(child) ? true : undefined))) === true;
  };

  const exec: Shell["exec"] = async (command, { timeout = 60, input } = {}) => {
    const init = findInitPid();
    if (!init) throw new Error(`${name} is stopped: cannot run "${command}"`);
    const environment = [
      "HOME=/root",
      "LANG=C.UTF-8",
      "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
      ...guestGoEnv,
    ];
    const limited = ["timeout", "-k", "5", String(timeout), "bash", "-c", command];
    // A shutdown stops every process before it kills them. An nsenter that has forked would stop with its child and never
    // reap it, which keeps the guest from exiting. So a shell forks instead.
    const inGuest = ["/bin/sh", "-c", '"$@"; exit $?', "sh", "/usr/bin/env", "-i", ...environment, ...limited];
    return execute("nsenter", ["-t", String(init), "-a", "-r", "-w", "--no-fork", "--", ...inGuest], input);
  };

  const machine: Machine = {
    ...createShell(name, exec),
    name,
    address,
    metadataRequests: () => requests.filter((request) => request.address === address),
    setUserData: (text) => {
      metadata.userData = text;
    },
    setRole: (roleName) => {
      metadata.roleName = roleName;
    },
    setMetadataTokens: (tokens) => {
      metadata.httpTokens = tokens;
    },
    async boot({ wait = true } = {}) {
      if (nspawn && !hasExited(nspawn)) throw new Error(`${name} is already running`);
      await lateAttachment;

      const script = `echo 0 >"/sys/fs/cgroup/$1/cgroup.procs"; shift; exec nsenter "--net=/run/netns/$1" systemd-nspawn \\
        --quiet --register=no --keep-unit --settings=no --directory="$2/root" --machine="$1" --hostname=localhost \\
        --console=pipe --link-journal=no --resolv-conf=off --timezone=off --capability=${capabilities} --system-call-filter=bpf \\
        --bind-ro="$2/ecs:/run/ecs" --bind-ro="$2/ecs/detect-virt:/usr/local/bin/systemd-detect-virt" \\
        --bind-ro="$2/ecs/generator:/etc/systemd/system-generators/cloud-init-generator" \\
        /run/ecs/init`;
      await sandbox.runInSandbox('mkdir -p "/sys/fs/cgroup/$1"', `${sandbox.id}/${name}`);
      const argv = [...sandbox.nsenterArgs, "--", "sh", "-euc", script, "sh", `${sandbox.id}/${name}`, name, home];
      const child = spawn("nsenter", argv, { stdio: ["ignore", "pipe", "pipe"], detached: true });
      for (const stream of [child.stdout, child.stderr]) {
        stream.on("data", (data: Buffer) => (output = (output + data.toString()).slice(-100_000)));
      }
      sandbox.running.add(child);
      child.once("close", () => sandbox.running.delete(child));
      nspawn = child;
      initPid = undefined;

      const systemd = await waitForValue(30, () => {
        const init = findInitPid();
        if (hasExited(child)) return false;
        return init && readFileSync(`/proc/${init}/comm`, "utf8") === "systemd\n" ? true : undefined;
      });
      if (!systemd) throw new Error(`${name} did not boot; console output: ${output.slice(-2000)}`);

      const late = [...(lateDisks?.values() ?? [])];
      lateDisks = undefined;
      if (late.length > 0) {
        // This fails if the machine stops at that moment. It then has the disks at its next boot.
        lateAttachment = attachLate(late).catch((error: unknown) => void (output += `${String(error)}\n`));
      }

      if (wait) await machine.waitForCloudInit();
    },
    async waitForCloudInit() {
      const done = await waitForValue(180, () => {
        if (!nspawn || hasExited(nspawn)) return false;
        return isCloudInitDone() ? true : undefined;
      });
      if (done) return lateAttachment;

      const diagnostics = [
        "cloud-init status --long",
        "systemctl list-jobs --no-pager",
        "journalctl --boot --unit='consul*' --unit='opt-consul*' --lines=60 --no-pager --output=cat",
      ];
      const state = findInitPid() ? await machine.exec(diagnostics.join("; ")).catch(String) : "the machine is stopped";
      throw new Error(
        `cloud-init on ${name} did not finish: ${JSON.stringify(state)}; console output: ${output.slice(-2000)}`,
      );
    },
    async shutdown() {
      const init = findInitPid();
      // SIGRTMIN+4 is poweroff.target; Node has no name for it.
      if (init) process.kill(init, 38);
      if (!(await waitForExit(120))) {
        throw new Error(`${name} did not shut down; console output: ${output.slice(-2000)}`);
      }
    },
    async powerOff() {
      const init = findInitPid();
      if (init) process.kill(init, "SIGKILL");
      if (!(await waitForExit(30))) throw new Error(`${name} is still running after SIGKILL`);
    },
    async setAddress(newAddress) {
      Object.assign(machine, { address: newAddress });
      metadata.address = newAddress;
      await writeDhcpHost();
      // Only a signal makes dnsmasq forget the old address. The sandbox has its own processes.
      await sandbox.runInSandbox("pkill -HUP -x dnsmasq");
    },
    async setConnected(connected) {
      await sandbox.runInSandbox(`ip link set ${bridgePort} ${connected ? "up" : "down"}`);
    },
    async replaceSystemDisk(release = options.release ?? "trixie") {
      if (nspawn && !hasExited(nspawn)) {
        throw new Error(`${name} is running: shut it down before replacing its system disk`);
      }
      await createSystemDisk(release);
    },
    async attach(disk) {
      (lateDisks ?? disks).set(disk.serial, disk);
      await writeDisks();
    },
    async detach(disk) {
      await lateAttachment;
      lateDisks?.delete(disk.serial);
      disks.delete(disk.serial);
      await writeDisks();
    },
    console: () => output,
  };

  await mkdir(`${sandbox.root}${home}/ecs/dmi/id`, { recursive: true });
  await write("ecs/dmi/id/product_name", "Alibaba Cloud ECS\n");
  await write("ecs/dmi/id/sys_vendor", "Alibaba Cloud\n");
  await write("ecs/cmdline", kernelCommandLine);
  await write("ecs/init", initScript, 0o755);
  await write("ecs/disks.sh", disksScript, 0o755);
  await write("ecs/detect-virt", detectVirtScript, 0o755);
  await write("ecs/generator", generatorScript, 0o755);
  await createSystemDisk(options.release ?? "trixie");
  await sandbox.runInSandbox(
    `ip netns add "$1"
     ip link add "$2" master "$3" type veth peer name eth0 address "$4" netns "$1"
     ip link set "$2" up`,
    name,
    bridgePort,
    bridge,
    metadata.mac,
  );
  if (sandbox.machinesWithDocker.has(name)) await sandbox.runInSandbox(addDockerBridge, name);
  await writeDhcpHost();
  await writeDisks();
  if (options.disk) await machine.attach(options.disk);
  return machine;
}
