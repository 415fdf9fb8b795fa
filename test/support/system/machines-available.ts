/** Whether machines can boot here: one is booted, once in each run of tests. */
import { logToStderr } from "../../../cli/tools/progress";
import { createNetwork, Network } from "./machine";
import { Progress, rootfs, toolsUnavailable } from "./rootfs";

/** The tools for the machines, each with its Debian package. */
const tools: Readonly<Record<string, string>> = {
  dnsmasq: "dnsmasq-base",
  flock: "util-linux",
  ip: "iproute2",
  losetup: "mount",
  mmdebstrap: "mmdebstrap",
  nsenter: "util-linux",
  "systemd-nspawn": "systemd-container",
  unshare: "util-linux",
};

/** Starts a unit that systemd is to keep from a disk, and that fails where it can read the disk all the same. */
const barred = (device: string): string => `set -e
  head -c 1 /dev/${device} >/dev/null
  cat >/run/systemd/system/barred.service <<'END'
[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
DevicePolicy=closed
ExecStart=sh -c '! head -c 1 /dev/${device}'
END
  systemctl start barred.service`;

/** Asks of the kernel what tests of machines ask, by the code that they run. @throws Error where the kernel refuses */
async function bootOne(network: Network): Promise<void> {
  const disk = await network.disk({ serial: "probe", size: 1 });
  const machine = await network.machine({ name: "probe", address: "10.16.190.5", disk });
  await machine.boot({ wait: false });
  await machine.until("systemctl show --property=Version");
  // systemd keeps units from devices, and from addresses, by BPF; without BPF it starts them all the same.
  const { code, stderr } = await machine.exec(barred(disk.device));
  if (code !== 0) throw new Error(`systemd cannot use BPF for control groups: ${stderr}`);
}

/** Why `attempt` fails on a network of machines, in one line; undefined where it does not. */
async function refusal(progress: Progress, attempt?: (network: Network) => Promise<void>): Promise<string | undefined> {
  let network: Network | undefined;
  try {
    network = await createNetwork({ progress });
    await attempt?.(network);
    return undefined;
  } catch (error) {
    return `machines cannot boot here: ${(error as Error).message.trim().replace(/\s+/g, " ")}`;
  } finally {
    await network?.destroy();
  }
}

/**
 * Why machines cannot be booted here, in one line, or undefined where they can. Debian packages that are missing are
 * installed and the root file system is made, so the first call on a machine may take minutes, others some seconds.
 * @throws Error where there is no root file system: that is not the kernel's fault.
 */
export async function machinesUnavailable(progress: Progress = logToStderr): Promise<string | undefined> {
  if (process.platform !== "linux") return `machines need Linux, this is ${process.platform}`;
  if (process.getuid?.() !== 0) return "machines need root (namespaces, mounts, loop devices): run the tests as root";
  const without = await toolsUnavailable(tools, progress);
  if (without !== undefined) return `machines need ${without}`;
  const refused = await refusal(progress);
  if (refused !== undefined) return refused;
  await rootfs("trixie", progress);
  return refusal(progress, bootOne);
}

let unavailable: Promise<string | undefined> | undefined;

/**
 * What a suite of tests on machines begins with. Says why where it skips them.
 * @param test the context of its hook
 * @throws the reason where the variable MACHINES is `required`, as in the weekly pipelines: they would be green without a test
 */
export async function machinesOrSkip(test: Pick<Mocha.Context, "skip">): Promise<void> {
  const reason = await (unavailable ??= machinesUnavailable());
  if (reason === undefined) return;
  if (process.env.MACHINES === "required") throw new Error(`${reason}; MACHINES=required lets no test skip them`);
  console.error(`skipped: ${reason}`);
  test.skip();
}
