/** Checks whether this host can run test machines, by booting one. The check runs once per test run. */
import { logToStderr } from "../../../cli/tools/progress";
import { skipFor } from "../runner/tools";
import { createNetwork, Network } from "./machine";
import { getRootfs, installMissingTools, Progress } from "./rootfs";

/** The required tools, with the Debian package of each. */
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

/** Renders a script that starts a unit without device access, and fails if the unit can read the disk anyway. */
const renderDevicePolicyCheck = (device: string): string => `set -e
  head -c 1 /dev/${device} >/dev/null
  cat >/run/systemd/system/no-devices.service <<'END'
[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
DevicePolicy=closed
ExecStart=sh -c '! head -c 1 /dev/${device}'
END
  systemctl start no-devices.service`;

/** Exercises the kernel features that the tests need, through the same code. @throws if a feature is unavailable */
async function bootProbeMachine(network: Network): Promise<void> {
  const disk = await network.createDisk({ serial: "probe", size: 1 });
  const machine = await network.createMachine({ name: "probe", address: "10.16.190.5" });
  await machine.boot({ wait: false });
  await machine.waitUntil("systemctl show --property=Version");
  await machine.attach(disk);

  // systemd enforces device and address restrictions with BPF. Without BPF it starts the units unrestricted.
  const { code, stderr } = await machine.exec(renderDevicePolicyCheck(disk.device));
  if (code !== 0) throw new Error(`systemd cannot use BPF for cgroups: ${stderr}`);
}

/** Creates a temporary network and runs `attempt` on it. @returns the failure as one line, or undefined on success */
async function tryOnNetwork(
  progress: Progress,
  attempt?: (network: Network) => Promise<void>,
): Promise<string | undefined> {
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
 * Installs missing Debian packages, builds the root file system and boots a machine. The first call on a host may take
 * minutes, later calls a few seconds.
 * @returns why machines cannot run on this host, as one line, or undefined if they can
 * @throws if the root file system cannot be built, which is not a limitation of the host
 */
export async function checkMachineSupport(progress: Progress = logToStderr): Promise<string | undefined> {
  if (process.platform !== "linux") return `machines need Linux, this is ${process.platform}`;
  if (process.getuid?.() !== 0) return "machines need root (namespaces, mounts, loop devices): run the tests as root";

  const missingTools = await installMissingTools(tools, progress);
  if (missingTools !== undefined) return `machines need ${missingTools}`;

  const networkError = await tryOnNetwork(progress);
  if (networkError !== undefined) return networkError;

  await getRootfs("trixie", progress);
  return tryOnNetwork(progress, bootProbeMachine);
}

let supportCheck: Promise<string | undefined> | undefined;

/**
 * Skips the suite, and prints why, if this host cannot run machines. Call it first in the `before` hook.
 * @param test the hook's Mocha context
 */
export async function requireMachines(test: Pick<Mocha.Context, "skip">): Promise<void> {
  const reason = await (supportCheck ??= checkMachineSupport());
  if (reason !== undefined) skipFor(test, reason);
}
