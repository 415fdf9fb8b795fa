import * as pulumi from "@pulumi/pulumi";
import { execFile, execFileSync } from "child_process";
import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "fs";
import { delimiter, join } from "path";
import { promisify } from "util";
import { lookup } from "../../../../cli/local-cluster/dns";
import { Cluster, loopbackConfig } from "../../../../cli/local-cluster/supervisor";
import { stackConfig } from "../../../../cli/project/stack-file";
import { ConsulBinary, findConsul, getReleaseSettings } from "../../../../cli/tools/consul-binary";
import { AclObject } from "../../../../lib/consul/acl/objects";
import { ports } from "../../../../lib/consul/config/node-config";
import { supportsLeadershipTransfer } from "../../../../lib/consul/versions/releases";
import { readApiScript, readScript } from "../../../../lib/consul/scripts";
import { eventually, listNodeNames, waitUntilHealthy } from "../../harness/health";
import { findPreviousConsul } from "../../harness/previous-consul";
import { SimulatedRollout } from "../../harness/simulated-rollout";
import { Workload } from "./workload";

/** The initial state of a test cluster. */
export interface TestbedOptions {
  /** Defaults to 3. */
  readonly servers?: number;
  /** Start on the Consul minor version before the configured one. */
  readonly earlierVersion?: boolean;
  /** Put the target server's data on a small file system of its own. Requires root. */
  readonly smallDisk?: boolean;
  /** Run the target server as a separate user, so that routing rules can match its traffic. Requires root. */
  readonly separateUser?: boolean;
}

interface RaftConfiguration {
  readonly Servers: readonly { readonly ID: string; readonly Node: string; readonly Voter: boolean }[];
}

/** The server that faults are injected into. It is made the leader first. */
export const targetServer = "server-2";
/** The user that the target server runs as with `separateUser`. */
export const targetServerUid = 5002;
/** The agent whose stack is not updated in the `behind` fault. */
export const outdatedAgent = "agent-2";

/** `RestartSec=` of consul.service. */
const unitRestartSeconds = 5;
/** Consul preallocates 64 MiB for each segment of its Raft log. */
const smallDiskMegabytes = 256;

/** A cluster under client load, on which one operation runs with one fault. */
export class Testbed {
  /** Warnings that the Pulumi program logged. */
  readonly warnings: string[] = [];
  readonly rollout: SimulatedRollout;
  readonly workload: Workload;
  /** Runs each `up`. A fault can replace this to interrupt or duplicate the update. */
  wrapUp: (up: () => Promise<void>) => Promise<void> = (up) => up();

  private constructor(
    readonly cluster: Cluster,
    /** The first three octets of the nodes' addresses. */
    readonly prefix: string,
    /** The clock skew of the host that runs `up`. Positive if it is ahead. */
    readonly clock: { skewMs: number },
    /** The Consul binary that the nodes run at the end. */
    readonly consul: ConsulBinary,
  ) {
    this.rollout = new SimulatedRollout(cluster);
    this.workload = new Workload(cluster, "web", () => this.rollout.restartingAgent);
    this.rollout.drainAgent = (agent) => this.workload.drainLookups(agent);

    const recordWarning = (message: string) => {
      this.warnings.push(message);
      return Promise.resolve();
    };
    Object.assign(pulumi.log, { warn: recordWarning, info: () => Promise.resolve() });
  }

  /**
   * Starts a cluster with one service registered on two agents.
   * @param onCreate called with the cluster before any process starts
   */
  static async start(
    dir: string,
    prefix: string,
    { servers = 3, earlierVersion = false, smallDisk = false, separateUser = false }: TestbedOptions,
    onCreate: (cluster: Cluster) => void = () => undefined,
  ): Promise<Testbed> {
    const finalConsul = await findConsul(getReleaseSettings(stackConfig("local")));
    const initialConsul = earlierVersion ? await findPreviousConsul(finalConsul.version) : finalConsul;
    const prepareBinary = (consul: ConsulBinary) => (separateUser ? writeUserWrapper(dir, consul) : consul.binary);
    if (smallDisk) mountSmallDisk(getDataDir(dir, targetServer));

    const clock = { skewMs: 0 };
    const cluster: Cluster = new Cluster({
      dir,
      binary: prepareBinary(initialConsul),
      config: { ...buildNodeConfig(prefix, servers), "consul:version": initialConsul.version },
      now: () => new Date(Date.now() + clock.skewMs),
      onCrash: (message) => scheduleRestart(cluster, message),
    });
    onCreate(cluster);
    for (const step of cluster.steps()) await step.run(() => undefined);

    await registerWebService(cluster);
    await waitUntilHealthy(cluster);
    return new Testbed(cluster, prefix, clock, { ...finalConsul, binary: prepareBinary(finalConsul) });
  }

  /** `pulumi up` with changed settings. */
  async up(change: Readonly<Record<string, string | undefined>> = {}): Promise<void> {
    await this.wrapUp(() => this.rollout.up(change));
  }

  /** `pulumi up --refresh`, which recreates missing instances before it changes any other server. */
  async refreshAndUp(): Promise<void> {
    this.rollout.refresh();
    await this.rollout.up({});
  }

  /** The `consul:servers` setting for a cluster of `count` servers. */
  buildServersSetting(count: number): Record<string, string> {
    return { "consul:servers": loopbackConfig(this.prefix, count)["consul:servers"] ?? "" };
  }

  /** The names of the leader's Raft peers, with non-voters marked as such. */
  async listRaftPeers(): Promise<string[]> {
    const api = this.cluster.api(await this.cluster.waitForLeader());
    const { Servers } = await api.get<RaftConfiguration>("operator/raft/configuration");
    return Servers.map(({ Node, Voter }) => (Voter ? Node : `${Node} (non-voter)`)).sort();
  }

  async transferLeadership(server: string): Promise<void> {
    const { cluster } = this;
    // Each attempt that changes something throws, so that the next one checks the result.
    await eventually(`${server} is not the leader`, async () => {
      const leader = await cluster.waitForLeader();
      if (leader === server) return;

      if (!supportsLeadershipTransfer(this.consul.version)) {
        await cluster.stopNode(leader);
        await cluster.waitForLeader();
        cluster.start(leader);
        // Let it catch up: Raft can lose committed writes if one server loses its disk while another is lagging.
        await waitUntilHealthy(cluster);
        throw new Error(`restarted ${leader} to force an election`);
      }

      const { Servers } = await cluster.api(leader).get<RaftConfiguration>("operator/raft/configuration");
      const id = Servers.find(({ Node }) => Node === server)?.ID ?? "";
      await cluster.api(leader).request("POST", `operator/raft/transfer-leader?id=${id}`);
      throw new Error("requested a leadership transfer");
    });
  }

  /** Runs the Consul CLI against a server, as an operator would. @throws with its error output */
  async runConsul(server: string, ...args: readonly string[]): Promise<string> {
    const { cluster } = this;
    return runCommand(this.consul.binary, args, {
      CONSUL_HTTP_ADDR: `http://${cluster.node(server).address}:${ports.http}`,
      CONSUL_HTTP_TOKEN_FILE: cluster.tokenFile,
    });
  }

  /** Syncs application policies and tokens with acl.sh, which knows the servers but not the leader. */
  async syncApplicationAcls(objects: readonly AclObject[], owner: string): Promise<void> {
    const { cluster } = this;
    const dir = join(cluster.dir, "applications");
    rmSync(dir, { recursive: true, force: true });
    mkdirSync(dir);
    for (const { file, content } of objects) writeFileSync(join(dir, file), content, { mode: 0o600 });

    const servers = cluster.nodes.filter(({ role }) => role === "server");
    await runCommand("sh", ["-c", readApiScript("host/shared/acl.sh"), "acl.sh", dir], {
      PATH: process.env.PATH,
      CONSUL_HTTP_ADDR: servers.map(({ address }) => `http://${address}:${ports.http}`).join(" "),
      CONSUL_HTTP_TOKEN_FILE: cluster.tokenFile,
      ACL_OWNER: owner,
      ACL_DEADLINE: String(this.rollout.waitMinutes * 60),
    });
  }

  /**
   * Runs consul-snapshot.service on all running servers at once, as its timer does. It fails on a server that has no
   * leader or no disk space, which only matters if no other server takes a snapshot.
   * @throws the first failure, unless a snapshot was taken
   */
  async takeSnapshot(): Promise<void> {
    const { cluster } = this;
    const bin = join(cluster.dir, "snapshot");
    const script = join(bin, "snapshot.sh");
    mkdirSync(bin, { recursive: true });
    writeFileSync(script, readScript("host/shared/snapshot.sh"));
    rmSync(join(bin, "consul"), { force: true });
    symlinkSync(this.consul.binary, join(bin, "consul"));

    // The timer would not fire at the exact moment of the fault, so let the election finish.
    await eventually("no cluster leader", () => cluster.waitForLeader());

    const servers = cluster.runningNodes.filter(({ role }) => role === "server");
    const runs = servers.map(({ name, address }) =>
      runCommand("sh", [script, this.getSnapshotDir(name), "3", "6"], {
        PATH: [bin, process.env.PATH].join(delimiter),
        CONSUL_HTTP_ADDR: `http://${address}:${ports.http}`,
        CONSUL_HTTP_TOKEN_FILE: cluster.tokenFile,
        SNAPSHOT_SERVER: address,
      }),
    );
    const results = await Promise.allSettled(runs);

    const wasTaken = results.some((result) => result.status === "fulfilled" && /raft index/i.test(result.value));
    if (wasTaken) return;
    for (const result of results) {
      if (result.status === "rejected") throw result.reason;
    }
  }

  /** Whether a write is acknowledged within the timeout. */
  async acceptsWrites(timeoutSeconds = 20): Promise<boolean> {
    const write = () => this.cluster.api("agent-1").put("kv/matrix/one-more", "x");
    return eventually("writes still fail", write, timeoutSeconds).then(
      () => true,
      () => false,
    );
  }

  /** Each server's snapshot directory. It is on the data disk, as on an instance. */
  get snapshotDirs(): readonly string[] {
    return listNodeNames(this.cluster, "server").map((name) => this.getSnapshotDir(name));
  }

  getDataDir(server: string): string {
    return getDataDir(this.cluster.dir, server);
  }

  private getSnapshotDir(server: string): string {
    return join(this.getDataDir(server), "snapshots");
  }
}

/**
 * The workload queries agents directly, also while every server is down. No CoreDNS is in between to keep the last
 * answer, so these agents use their own cache (docs/operations/dns.md).
 */
function buildNodeConfig(prefix: string, servers: number): Record<string, string> {
  const config = loopbackConfig(prefix, servers, 2);
  const agents = JSON.parse(config["consul:agents"] ?? "") as object;
  const extraConfig = { dns_config: { use_cache: true } };
  return { ...config, "consul:agents": JSON.stringify({ ...agents, extraConfig }) };
}

async function registerWebService(cluster: Cluster): Promise<void> {
  const agents = ["agent-1", "agent-2"];
  for (const name of agents) {
    await cluster.api(name).put("agent/service/register", { ID: `web-${name}`, Name: "web", Port: 80 });
  }

  // Warm each agent's DNS cache. With the servers down, an agent can only answer queries that it has seen before.
  for (const name of agents) {
    await eventually("the web service does not resolve", async () => {
      const records = await lookup(cluster.node(name).address, "web.service.consul", "A");
      if (records.length < 2) throw new Error(`${name} returns ${records.length} of 2 instances`);
    });
  }
}

/** Simulates the systemd unit's `Restart=`. */
function scheduleRestart(cluster: Cluster, exitMessage: string): void {
  // A server that left the cluster exits cleanly, and its unit is stopped right away.
  if (exitMessage.includes("ended with status 0")) return;

  const [name = ""] = exitMessage.split(" ");
  setTimeout(() => {
    // By now the node may be running again, or its instance may have been deleted.
    if (cluster.pid(name) === undefined && existsSync(join(cluster.dir, name))) cluster.start(name);
  }, unitRestartSeconds * 1000).unref();
}

function getDataDir(clusterDir: string, server: string): string {
  return join(clusterDir, server, "data");
}

/** The mount exists only in this process's mount namespace, so it needs no cleanup. */
function mountSmallDisk(path: string): void {
  mkdirSync(path, { recursive: true, mode: 0o700 });
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${smallDiskMegabytes}m`, "tmpfs", path]);
}

/**
 * Writes a Consul wrapper that runs the target server as a separate user, with access to the current user's files.
 * @returns the path of the wrapper
 */
function writeUserWrapper(dir: string, { version, binary }: ConsulBinary): string {
  const capabilities = "--inh-caps=+dac_override --ambient-caps=+dac_override";
  const setpriv = `setpriv --reuid=${targetServerUid} --clear-groups ${capabilities}`;
  const script = [
    "#!/bin/sh",
    `case "$*" in *${targetServer}/*) exec ${setpriv} ${binary} "$@" ;; esac`,
    `exec ${binary} "$@"`,
  ];

  const path = join(dir, "bin", `consul-${version}`);
  mkdirSync(join(dir, "bin"), { recursive: true });
  writeFileSync(path, `${script.join("\n")}\n`, { mode: 0o755 });
  return path;
}

/**
 * Runs a command and returns its stdout.
 * @throws with the last lines of stderr instead of Node's message, which contains the whole command line
 */
async function runCommand(file: string, args: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
  try {
    const { stdout } = await promisify(execFile)(file, args, { env });
    return stdout;
  } catch (error) {
    const { stderr = "", message } = error as Error & { stderr?: string };
    const lastLines = stderr.trim().split("\n").slice(-3).join("; ");
    throw new Error(lastLines === "" ? message : lastLines, { cause: error });
  }
}
