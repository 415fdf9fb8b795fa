/** A Kubernetes node with a real kubelet, containerd and kube-proxy, in namespaces on the test machines' network. */
import { ChildProcess, spawn } from "child_process";
import { once } from "events";
import { mkdir, writeFile } from "fs/promises";
import { join } from "path";
import { goEnv } from "../runner/go-runtime";
import { isWeeklyRun } from "../runner/scope";
import { execute, findChild, SandboxContext } from "../system/machine";
import { getNodeRootfs, images } from "./images";

export const podCidr = "10.244.0.0/16";

/**
 * Every exec probe starts the runtime, and with containerd's default that takes a tenth of a cluster's CPU time. The tests
 * therefore use crun. The weekly run and the availability measurements use the default.
 */
const ociRuntime = isWeeklyRun ? "runc" : "crun";

export interface NodeOptions {
  /** In Kubernetes. */
  readonly name: string;
  /** Also names its network interface, and so has at most 15 characters. */
  readonly hostname: string;
  readonly address: string;
  /** A /24 in `podCidr`. */
  readonly podSubnet: string;
}

/** How the nodes are connected. */
export interface NodeNetwork {
  readonly sandbox: SandboxContext;
  readonly bridge: string;
  readonly gateway: string;
  /** The directory in the sandbox that every node mounts at /cluster. */
  readonly sharedDir: string;
  readonly nodes: readonly NodeOptions[];
}

export interface KubeNode extends NodeOptions {
  /** The path on the host of the node's /var/lib. It is also readable while the node is off. */
  readonly varLib: string;
  powerOn(): Promise<void>;
  /** Unplugs the node and kills every process on it. Its disks are kept. */
  powerOff(): Promise<void>;
  /** Runs a shell command as root, and returns its stdout. @throws if it fails */
  run(command: string): Promise<string>;
  /** The output of node-boot.sh. */
  console(): string;
}

/** Unpacks the image archive in the shared directory. Call this once, before the first node boots. */
export async function importImages({ sandbox, sharedDir }: Pick<NodeNetwork, "sandbox" | "sharedDir">): Promise<void> {
  const script = join(__dirname, "import-images.sh");
  await sandbox.runInSandbox('unshare --mount sh "$@"', script, await getNodeRootfs(), sharedDir);
}

export async function createNode(network: NodeNetwork, options: NodeOptions): Promise<KubeNode> {
  const { sandbox, sharedDir } = network;
  const { name, hostname, address } = options;
  const home = `${sandbox.directory}/nodes/${hostname}`;
  const rootfs = await getNodeRootfs();
  let power: ChildProcess | undefined;
  let output = "";

  await mkdir(`${sandbox.root}${home}`, { recursive: true });
  await writeRuntimeConfig(`${sandbox.root}${sharedDir}/${hostname}`, options);

  /** The chain of processes is node-power.sh, nsenter, unshare, and the node's PID 1. */
  const getInitPid = (): number => {
    const pid = [1, 2, 3].reduce((parent) => parent && findChild(parent), power?.pid);
    if (pid === undefined) throw new Error(`${hostname} is not running; console output: ${output.slice(-2000)}`);
    return pid;
  };

  return {
    ...options,
    varLib: `${sandbox.root}${home}/var-lib`,

    async powerOn() {
      await connect(network, options);

      const enter = ["nsenter", "-t", String(sandbox.pid), "-m", "-p", "--", "nsenter", `--net=/run/netns/${hostname}`];
      const unshare = ["unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child"];
      const boot = ["sh", join(__dirname, "node-boot.sh"), home, rootfs, sharedDir, hostname, address, name];
      const argv = [join(__dirname, "node-power.sh"), `${sandbox.id}-${hostname}`, ...enter, ...unshare, ...boot];

      // Detached and without the test run's environment, so that it can remove the cgroups after the tests are killed.
      const env = { PATH: `${process.env.PATH}:/usr/sbin:/sbin`, ...goEnv, POD_CIDR: podCidr };
      const child = spawn("sh", argv, { env, stdio: ["ignore", "pipe", "pipe"], detached: true });
      for (const stream of [child.stdout, child.stderr]) stream.on("data", (data: Buffer) => (output += String(data)));
      sandbox.running.add(child);
      child.once("close", () => sandbox.running.delete(child));
      power = child;
    },

    async powerOff() {
      if (power === undefined) return;

      // Unplug it first, or the kernel would reset the node's connections as its processes die.
      await sandbox.runInSandbox('ip link delete "$1"', hostname);
      const stopped = once(power, "close");
      process.kill(getInitPid(), "SIGKILL");
      await stopped;
      power = undefined;
      await sandbox.runInSandbox('ip netns delete "$1"', hostname);
    },

    async run(command) {
      const shell = ["env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-euc", command];
      const namespaces = ["-t", String(getInitPid()), "-m", "-p", "-n", "-u", "-r", "-w"];
      const { code, stdout, stderr } = await execute("nsenter", [...namespaces, "--", ...shell]);
      if (code !== 0) throw new Error(`"${command}" on ${hostname} failed (${code}): ${stderr.trim()}`);
      return stdout;
    },

    console: () => output,
  };
}

/** Creates the node's network namespace, with routes to the pods of the other nodes, and from the API server to its own. */
async function connect(
  { sandbox, bridge, gateway, nodes }: NodeNetwork,
  { hostname, address, podSubnet }: NodeOptions,
) {
  // A fixed MAC address keeps the neighbors' ARP caches valid across a reboot.
  const octets = address.split(".").map((octet) => Number(octet).toString(16).padStart(2, "0"));
  const podRoutes = nodes
    .filter((peer) => peer.hostname !== hostname)
    .map((peer) => `ip -n ${hostname} route add ${peer.podSubnet} via ${peer.address}`);

  await sandbox.runInSandbox(`
    ip netns add ${hostname}
    ip link add ${hostname} master ${bridge} type veth peer name eth0 address 02:00:${octets.join(":")} netns ${hostname}
    ip link set ${hostname} up
    ip -n ${hostname} link set lo up
    ip -n ${hostname} link set eth0 up
    ip -n ${hostname} address add ${address}/24 dev eth0
    ip -n ${hostname} route add default via ${gateway}
    ip route replace ${podSubnet} via ${address}
    ${podRoutes.join("\n")}`);
}

async function writeRuntimeConfig(directory: string, { hostname, podSubnet }: NodeOptions): Promise<void> {
  const ipam = { type: "host-local", dataDir: "/run/ipam", subnet: podSubnet, routes: [{ dst: "0.0.0.0/0" }] };
  const cni = { cniVersion: "1.0.0", name: "pods", plugins: [{ type: "ptp", ipam }] };
  const containerd = `version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${images.pause}"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = { BinaryName = "${ociRuntime}" }
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "/cluster/${hostname}"
`;

  await mkdir(directory, { recursive: true });
  await writeFile(join(directory, "pods.conflist"), JSON.stringify(cni));
  await writeFile(join(directory, "containerd.toml"), containerd);
}
