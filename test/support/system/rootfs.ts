/** Builds the root file systems of the test machines, and installs the Debian packages that tests need. */
import { execFile, spawn } from "child_process";
import { createHash } from "crypto";
import { accessSync, constants, existsSync, mkdirSync } from "fs";
import { homedir } from "os";
import { delimiter, join } from "path";
import { createInterface } from "readline";
import { promisify } from "util";
import { logToStderr } from "../../../cli/tools/progress";

const run = promisify(execFile);

export type Progress = (line: string) => void;

/**
 * trixie (the default) has cloud-init 25.1.4, which reads ECS metadata with tokens, in its local stage. bookworm has
 * 22.4.2, which does not support tokens and reads metadata in its network stage.
 */
export type DebianRelease = "trixie" | "bookworm";

/** As minimal as a public cloud image. unzip is left out, so that user data cannot depend on it. */
const packages = [
  "ca-certificates",
  "cloud-init",
  "curl",
  "dbus",
  "e2fsprogs",
  "iproute2",
  "iputils-ping",
  "kmod",
  "libpam-systemd",
  "nftables",
  "procps",
  "python3",
  "systemd",
  "systemd-resolved",
  "systemd-sysv",
  "udev",
];

/** The image's cloud-init configuration: no SSH keys, no locales, and no root file system resize. */
const cloudConfig = "ssh_deletekeys: false\nssh_genkeytypes: []\nlocale: false\nresize_rootfs: false\n";

/** Part of the cache key: any change rebuilds the root file systems. */
const machineArgs = [
  "--mode=root",
  "--variant=minbase",
  `--include=${packages.join(",")}`,
  '--aptopt=Acquire::Languages "none"',
  "--dpkgopt=path-exclude=/usr/share/man/*",
  "--dpkgopt=path-exclude=/usr/share/doc/*",
  "--dpkgopt=path-exclude=/usr/share/locale/*",
  // cloud-init relies on networkd, which cloud images enable.
  '--customize-hook=chroot "$1" systemctl enable systemd-networkd.service',
  `--customize-hook=printf '${cloudConfig.replaceAll("\n", "\\n")}' >"$1/etc/cloud/cloud.cfg.d/90_image.cfg"`,
  // The test network has no package repository.
  '--customize-hook=chroot "$1" systemctl mask apt-daily.timer apt-daily-upgrade.timer',
  // mmdebstrap copies both files from the host.
  '--customize-hook=rm -f "$1/etc/hostname" && ln -sf ../run/systemd/resolve/stub-resolv.conf "$1/etc/resolv.conf"',
  // Each machine gets its own ID at its first boot.
  '--customize-hook=: >"$1/etc/machine-id"',
];

function isOnPath(tool: string): boolean {
  return [...(process.env.PATH ?? "").split(delimiter), "/usr/sbin", "/sbin"].some((dir) => {
    try {
      accessSync(join(dir, tool), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

/**
 * Installs the Debian packages of any tools that are not on PATH.
 * @param packagesByTool the Debian package that provides each tool
 * @returns the tools that are still missing and why, or undefined if all are available
 */
export async function installMissingTools(
  packagesByTool: Readonly<Record<string, string>>,
  progress: Progress = logToStderr,
): Promise<string | undefined> {
  const missing = Object.keys(packagesByTool).filter((tool) => !isOnPath(tool));
  if (missing.length === 0) return undefined;

  const missingPackages = [...new Set(missing.map((tool) => packagesByTool[tool] ?? tool))];
  const command = `apt-get install ${missingPackages.join(" ")}`;
  if (!isOnPath("apt-get")) return `${missing.join(", ")} (in Debian: ${command})`;

  progress(`installing ${missingPackages.join(", ")} with apt-get`);
  const env = { ...process.env, DEBIAN_FRONTEND: "noninteractive" };
  try {
    await run("apt-get", ["update", "-qq"], { env });
    await run("apt-get", ["install", "-y", "-qq", "--no-install-recommends", ...missingPackages], {
      env,
      maxBuffer: 1 << 26,
    });
  } catch (error) {
    return `${missing.join(", ")}, and "${command}" failed: ${getLastErrorLine(error)}`;
  }
  return undefined;
}

function getLastErrorLine(error: unknown): string {
  const text =
    error instanceof Error && "stderr" in error && typeof error.stderr === "string" ? error.stderr : String(error);
  return text.trim().split("\n").at(-1) ?? text;
}

/** Returns the root file system of a test machine. It is never written to: machines mount an overlay on it. */
export function getRootfs(release: DebianRelease = "trixie", progress: Progress = logToStderr): Promise<string> {
  return buildRootfs("systemd and cloud-init", release, machineArgs, progress);
}

/** The same with /vmlinuz, /initrd.img and QEMU's guest agent. */
export function getRootfsWithKernel(): Promise<string> {
  return buildRootfs("a kernel", "trixie", [...machineArgs, "--include=linux-image-cloud-amd64,qemu-guest-agent,zstd"]);
}

/**
 * Builds a root file system with mmdebstrap, and caches it under a hash of the build inputs.
 * @param contents describes the file system in the progress message
 * @returns its directory
 * @throws with the last lines of mmdebstrap's output, if the build fails
 */
export async function buildRootfs(
  contents: string,
  release: DebianRelease,
  mmdebstrapArgs: readonly string[],
  progress: Progress = logToStderr,
): Promise<string> {
  const cache = join(process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"), "consul-alicloud", "rootfs");
  const key = createHash("sha256")
    .update(JSON.stringify([release, process.arch, mmdebstrapArgs]))
    .digest("hex")
    .slice(0, 12);
  const dir = join(cache, `${release}-${key}`);
  if (existsSync(dir)) return dir;

  mkdirSync(cache, { recursive: true });
  progress(`building a root file system: Debian ${release} with ${contents} (once, a few minutes)`);

  // The lock lets one process build while the others wait for the result. An interrupted build leaves only the .new
  // directory, which the next build removes. mmdebstrap mounts parts of the host there, so it gets a mount namespace.
  const script =
    'test -d "$0" || { rm -rf --one-file-system "$0.new" && unshare --mount mmdebstrap "$@" "$0.new" && mv "$0.new" "$0"; }';
  // mmdebstrap's operands are the release, then the directory.
  const argv = ["-o", join(cache, "lock"), "sh", "-c", script, dir, ...mmdebstrapArgs, release];
  const child = spawn("flock", argv, { stdio: ["ignore", "ignore", "pipe"] });
  const lines: string[] = [];
  createInterface(child.stderr).on("line", (line) => {
    lines.push(line);
    if (/^I: (downloading|extracting|installing|success)/.test(line)) progress(`  ${line.slice(3)}`);
  });
  const code = await new Promise<number | null>((resolve, reject) => child.on("close", resolve).on("error", reject));
  if (code !== 0) throw new Error(`mmdebstrap ${release} failed (${String(code)}): ${lines.slice(-5).join(" | ")}`);
  return dir;
}
