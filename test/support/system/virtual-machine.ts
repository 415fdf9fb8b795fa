/**
 * A simulated ECS instance in QEMU, on the network of machine.ts. Unlike a container, it has its own kernel, udev, disk
 * drivers and page cache. Without KVM, each boot takes minutes.
 */
import { ChildProcess, execFile, spawn } from "child_process";
import { randomUUID } from "crypto";
import { once } from "events";
import { existsSync, readFileSync } from "fs";
import { connect } from "net";
import { join } from "path";
import { createInterface } from "readline";
import { promisify } from "util";
import { Pending, poll } from "../../../lib/util/poll";
import { eventually } from "../harness/health";
import { Defer } from "../runner/cleanup";
import { createShell, ExecOptions, ExecResult, MachineOptions, Network, Shell } from "./machine";
import { getRootfsWithKernel, installMissingTools } from "./rootfs";

const run = promisify(execFile);

export type DiskDriver = "nvme" | "virtio-blk-pci";

export interface VirtualMachine extends Shell {
  /** Waits until cloud-init has run the user data. @param driver presents the data disk, if that is attached */
  boot(driver?: DiskDriver): Promise<void>;
  /** Hot-plugs a new data disk. The hypervisor encrypts it, so its unwritten blocks read as noise. */
  attachDisk(driver: DiskDriver): Promise<void>;
  /** Like ResizeDisk with `type: online`. */
  growDisk(sizeGiB: number): Promise<void>;
  /** Loses what the guest has not synced. */
  powerOff(): Promise<void>;
}

const qemu = "qemu-system-x86_64";
const diskKey = ["--object", "secret,id=key,data=example"];
const handshake = { execute: "qmp_capabilities" };
const bootTimeoutMs = 30 * 60_000;

const kernelArgs = [
  "root=/dev/disk/by-id/virtio-system rw console=ttyS0 net.ifnames=0 quiet",
  // No periodic writeback, so what a power failure loses does not depend on the host's speed.
  "sysctl.vm.dirty_writeback_centisecs=0",
  // For emulation.
  "mitigations=off no_timer_check systemd.default_device_timeout_sec=900 systemd.default_timeout_start_sec=900",
];

/** @returns why this host cannot run a virtual machine, or undefined if it can */
export async function findVirtualMachineSkipReason(): Promise<string | undefined> {
  if (process.arch !== "x64") return "the virtual machine needs an x86-64 host";

  const missing = await installMissingTools({ [qemu]: "qemu-system-x86", "qemu-img": "qemu-utils" });
  if (missing !== undefined) return `the virtual machine needs ${missing}`;

  await getRootfsWithKernel();
  return undefined;
}

/** On some hosts, /dev/kvm opens but cannot run a guest. So this boots the kernel, which panics without a disk. */
async function chooseAccelerator(kernel: string): Promise<string[]> {
  const kvm = ["-accel", "kvm", "-cpu", "host"];
  const args = ["-nodefaults", "-display", "none", "-serial", "stdio", "-no-reboot", "-kernel", kernel];
  const probe = run(qemu, [...kvm, ...args, "-append", "console=ttyS0 panic=-1"], { timeout: 20_000 });

  const { stdout } = await probe.catch(() => ({ stdout: "" }));
  return stdout.includes("Unable to mount root fs") ? kvm : ["-accel", "tcg", "-cpu", "Westmere"];
}

/** Sends commands to QEMU's monitor or its guest agent. @returns the result of the last */
async function request<T>(path: string, ...commands: object[]): Promise<T> {
  const id = randomUUID();
  const lines = commands.map((command, i) => JSON.stringify(i < commands.length - 1 ? command : { ...command, id }));
  const socket = connect(path).setTimeout(60_000, () => socket.destroy(new Error(`no response from ${path}`)));
  socket.write(`${lines.join("\n")}\n`);

  try {
    for await (const line of createInterface(socket)) {
      if (!line.includes(id)) continue;

      const response = JSON.parse(line) as { return: T; error?: { desc: string } };
      if (response.error) throw new Error(response.error.desc);
      return response.return;
    }
    throw new Error(`${path} was closed`);
  } finally {
    socket.destroy();
  }
}

async function execInGuest(agent: string, command: string, options: ExecOptions = {}): Promise<ExecResult> {
  const { timeout = 300, input = "\n" } = options;
  const started = await request(agent, {
    execute: "guest-exec",
    arguments: {
      path: "/usr/bin/timeout",
      arg: [String(timeout), "bash", "-c", command],
      "input-data": Buffer.from(input).toString("base64"),
      "capture-output": true,
    },
  });

  const decode = (base64 = ""): string => Buffer.from(base64, "base64").toString();
  const check = async (): Promise<ExecResult | Pending> => {
    type Status = { exited: boolean; exitcode?: number; "out-data"?: string; "err-data"?: string };
    const status = await request<Status>(agent, { execute: "guest-exec-status", arguments: started });

    if (!status.exited) return new Pending(`"${command}" is still running`);
    return { code: status.exitcode ?? 128, stdout: decode(status["out-data"]), stderr: decode(status["err-data"]) };
  };
  return poll(check, { timeoutMs: 2 * timeout * 1000, intervalMs: 500 });
}

/** Connects a tap device to the address's vSwitch. @returns the MAC address that DHCP and the metadata service expect */
async function registerOnNetwork(network: Network, options: MachineOptions): Promise<string> {
  const { sandbox } = network;

  // This container never boots.
  await network.createMachine(options);
  await sandbox.runInSandbox(
    `bridge=$(ip route get "$1" | awk '{ print $3; exit }'); ip tuntap add vm0 mode tap; ip link set vm0 master "$bridge" up`,
    options.address,
  );
  return readFileSync(`${sandbox.root}${sandbox.directory}/dhcp/${options.name}`, "utf8").split(",")[0] ?? "";
}

/**
 * A network can have one.
 * @param directory holds the disks and sockets
 */
export async function createVirtualMachine(
  network: Network,
  options: MachineOptions & { readonly serial: string },
  directory: string,
  defer: Defer,
): Promise<VirtualMachine> {
  const path = (name: string): string => join(directory, name);
  const root = await getRootfsWithKernel();
  const accelerator = await chooseAccelerator(`${root}/vmlinuz`);
  const mac = await registerOnNetwork(network, options);
  await run("mkfs.ext4", ["-q", "-d", root, path("system"), "4G"]);
  console.log(`    QEMU runs with ${accelerator.join(" ")}`);

  const args = [
    ...[...accelerator, ...diskKey, "-nodefaults", "-display", "none", "-m", "2048"],
    ...["-smbios", "type=1,manufacturer=Alibaba Cloud,product=Alibaba Cloud ECS", "-device", "virtio-rng-pci"],
    ...["-kernel", `${root}/vmlinuz`, "-initrd", `${root}/initrd.img`, "-append", kernelArgs.join(" ")],
    ...["-drive", `if=none,id=system,format=raw,file=${path("system")}`],
    ...["-device", "virtio-blk-pci,drive=system,serial=system"],
    ...["-netdev", "tap,id=net,ifname=vm0,script=no,downscript=no"],
    ...["-device", `virtio-net-pci,netdev=net,mac=${mac},romfile=`],
    ...["-serial", `file:${path("console")}`, "-qmp", `unix:${path("monitor")},server=on,wait=off`],
    ...["-chardev", `socket,id=agent,path=${path("agent")},server=on,wait=off`],
    ...["-device", "virtio-serial", "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"],
  ];
  const file = { driver: "file", filename: path("data") };
  const dataDisk = { "node-name": "data", driver: "luks", "key-secret": "key", file };
  const describeDevice = (driver: DiskDriver) => ({ driver, drive: "data", serial: options.serial });

  const shell = createShell(options.name, (command, execOptions) => execInGuest(path("agent"), command, execOptions));
  let child: ChildProcess | undefined;

  async function boot(driver: DiskDriver = "virtio-blk-pci"): Promise<void> {
    const diskArgs = ["-blockdev", JSON.stringify(dataDisk), "-device", JSON.stringify(describeDevice(driver))];
    const command = [qemu, ...args, ...(existsSync(file.filename) ? diskArgs : [])];
    // QEMU is outside the sandbox's PID namespace, so it needs its own reason to end with the tests.
    const wrapper = [`--net=/proc/${network.sandbox.pid}/ns/net`, "setpriv", "--pdeathsig=KILL"];
    child = spawn("nsenter", [...wrapper, ...command], { stdio: ["ignore", "inherit", "inherit"] });

    const check = async (): Promise<Pending | undefined> => {
      if (child?.exitCode !== null) throw new Error("QEMU has exited");

      const result = await shell.exec("systemctl is-active cloud-config.target").catch(() => undefined);
      return result?.code === 0 ? undefined : new Pending("cloud-init has not finished");
    };
    await poll(check, { timeoutMs: bootTimeoutMs, intervalMs: 5000 }).catch((error: unknown) => {
      const output = existsSync(path("console")) ? readFileSync(path("console"), "utf8").slice(-2000) : "";
      throw new Error(`${options.name} did not boot: ${String(error)}; console output: ${output}`);
    });
  }

  async function attachDisk(driver: DiskDriver): Promise<void> {
    const format = ["-f", "luks", ...diskKey, "-o", "key-secret=key,iter-time=10"];
    // This fails if the calibration of its key derivation is shorter than a clock tick.
    await eventually("cannot create the disk", () => run("qemu-img", ["create", "-q", ...format, file.filename, "2G"]));

    await request(path("monitor"), handshake, { execute: "blockdev-add", arguments: dataDisk });
    await request(path("monitor"), handshake, { execute: "device_add", arguments: describeDevice(driver) });
  }

  async function growDisk(sizeGiB: number): Promise<void> {
    const resize = { "node-name": dataDisk["node-name"], size: sizeGiB * 2 ** 30 };
    await request(path("monitor"), handshake, { execute: "block_resize", arguments: resize });
  }

  async function powerOff(): Promise<void> {
    if (child?.kill("SIGKILL")) await once(child, "exit");
  }

  defer(powerOff);
  return { ...shell, boot, attachDisk, growDisk, powerOff };
}
