import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "fs";
import { join } from "path";
import { ApiError } from "../../../cli/local-cluster/api";
import { Cluster } from "../../../cli/local-cluster/supervisor";
import { fakeUploadKey } from "../../../cli/offline/fake-cloud";
import { PowerAction } from "../../../lib/alicloud/cloud";
import { InvocationResult } from "../../../lib/alicloud/ecs-client";
import { AclObject } from "../../../lib/consul/acl/objects";
import { UserData } from "../../../lib/instance/user-data";
import { getLocalLayout } from "../../../lib/consul/config/local-layout";
import { readApiScript, readScript } from "../../../lib/consul/scripts";
import { reportSimulatedResult, runAsAgent } from "../alicloud/assistant-agent";
import { SimulatedInstance } from "../alicloud/instances";
import { Job, SimulatedCloud } from "../alicloud/simulated-cloud";
import { listNodeNames } from "./health";
import { formatErrorWithCause } from "./load";

const syncAclCommand = [
  "CONSUL_HTTP_ADDR=http://127.0.0.1:8500",
  "CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token",
  "/usr/local/lib/consul/acl.sh /etc/consul.acl",
].join(" ");

/**
 * Backs the instances of the simulated cloud with local server processes. Commands run in a local shell, unchanged
 * except for addresses and paths. Only applying user data is simulated.
 */
export class LocalCloud extends SimulatedCloud {
  /** Each change that was applied: the server's name, then "reloaded", "restarted" or "unchanged". */
  readonly applied: string[] = [];
  /** If true, a missing Consul version is downloaded from the mirror. Otherwise it counts as part of the image. */
  downloadsFromMirror = false;

  // All keyed by server name.
  private readonly storedUserData = new Map<string, string>();
  private readonly runningUserData = new Map<string, UserData>();
  /** The most recently queued apply. Applies run one at a time per server, as on a real instance. */
  private readonly lastApply = new Map<string, Promise<unknown>>();

  constructor(
    private readonly cluster: Cluster,
    private readonly renderDesiredUserData: (server: string) => UserData,
  ) {
    super();
  }

  /** Whether a server has an instance. A server that was never started has none. */
  hasInstance(server: string): boolean {
    return existsSync(join(this.cluster.dir, server));
  }

  /** Records that a server now runs its desired configuration, as its systemd unit would. */
  recordStart(server: string): void {
    const userData = this.renderDesiredUserData(server);
    this.runningUserData.set(server, userData);
    writeFileSync(this.runningDigestsFile(server), `${userData.config} ${userData.start}\n`);
  }

  /** Marks a Consul version as installed. A real instance has a copy; here it is a link to the cluster's binary. */
  preinstall(server: string, version: string): void {
    const directory = join(this.libDir(server), "versions", version);
    if (existsSync(directory)) return;

    mkdirSync(directory, { recursive: true });
    symlinkSync(this.cluster.consul, join(directory, "consul"));
  }

  /** Writes the ACL sync script and its policies and tokens, as user data does on an instance. */
  writeAcl(objects: readonly AclObject[]): void {
    rmSync(this.aclDir, { recursive: true, force: true });
    mkdirSync(this.aclDir);
    writeFileSync(join(this.aclDir, "acl.sh"), readApiScript("host/shared/acl.sh"), { mode: 0o700 });
    for (const { file, content } of objects) writeFileSync(join(this.aclDir, file), content, { mode: 0o600 });
  }

  protected listInstances(): SimulatedInstance[] {
    return listNodeNames(this.cluster, "server")
      .filter((name) => this.hasInstance(name))
      .map((name) => ({ id: `i-${name}`, name, status: this.cluster.pid(name) === undefined ? "Stopped" : "Running" }));
  }

  /** A process is also down while Consul restarts, when a real instance still accepts commands. */
  protected override isAgentOnline(): boolean {
    return true;
  }

  protected async execute({ name }: SimulatedInstance, job: Job): Promise<InvocationResult> {
    const [call] = job.command;
    if (call?.script === "host/shared/install.sh") return this.install(name, call.args);
    if (call?.script === "remote/instance/upload.sh") return reportSimulatedResult({ output: fakeUploadKey() });
    if (call?.script === "remote/instance/apply.sh") return this.queueApply(name, ...(call.args as [string, string]));
    return this.runShell(name, job.script, job.timeoutSeconds);
  }

  protected setUserData({ name }: SimulatedInstance, userData: string): void {
    this.storedUserData.set(name, userData);
  }

  protected async setPower({ name }: SimulatedInstance, action: PowerAction): Promise<void> {
    if (action !== "start") await this.cluster.stopNode(name);
    if (action === "stop") return;

    this.cluster.start(name);
    this.recordStart(name);
  }

  private get aclDir(): string {
    return join(this.cluster.dir, "acl");
  }

  private libDir(server: string): string {
    return join(this.cluster.dir, `${server}.lib`);
  }

  /** One for each server, because a command uses the same file names on all of its instances. */
  private outputDir(server: string): string {
    return join(this.cluster.dir, `${server}.output`);
  }

  private runningDigestsFile(server: string): string {
    return join(this.cluster.dir, `${server}.runs`);
  }

  private install(server: string, args: readonly string[]): Promise<InvocationResult> {
    const [version = ""] = args;
    if (!this.downloadsFromMirror) this.preinstall(server, version);

    const lib = this.libDir(server);
    const script = [
      `export CONSUL_LIB=${lib} CONSUL_BIN=${join(lib, "consul")}`,
      `set -- ${args.map((arg) => `'${arg}'`).join(" ")}`,
      readScript("host/shared/install.sh"),
    ];
    return this.runShell(server, script.join("\n"));
  }

  private queueApply(server: string, configDigest: string, mode: string): Promise<InvocationResult> {
    const previous = this.lastApply.get(server) ?? Promise.resolve();
    const result = previous.then(() => this.apply(server, configDigest, mode));
    const settled = result.catch(() => undefined);
    this.lastApply.set(server, settled);
    return result;
  }

  /** The equivalent of converge.sh for a local process. */
  private async apply(server: string, configDigest: string, mode: string): Promise<InvocationResult> {
    const desired = this.renderDesiredUserData(server);
    const isStale = desired.config !== configDigest || this.storedUserData.get(server) !== desired.text;
    if (isStale) return reportSimulatedResult({ problem: "stale", ran: true });

    const running = this.runningUserData.get(server);
    let action = "unchanged";
    if (running?.start !== desired.start) {
      if (mode === "reload") return reportSimulatedResult({ output: "restart needed\n" });
      await this.restartAndWaitForLeader(server);
      action = "restarted";
    } else if (running.config !== desired.config) {
      this.cluster.writeNodeFiles(server);
      try {
        await this.cluster.api(server).put("agent/reload");
      } catch (error) {
        return reportSimulatedResult({ problem: formatReloadError(error), ran: true });
      }
      action = "reloaded";
    }

    this.recordStart(server);
    this.applied.push(`${server} ${action}`);

    const aclResult = await this.runShell(server, syncAclCommand);
    return aclResult.ExitCode === 0 ? reportSimulatedResult({ output: `${action}\n` }) : aclResult;
  }

  private async restartAndWaitForLeader(server: string): Promise<void> {
    await this.cluster.restart(server);
    await this.cluster.waitFor(`${server} has no leader`, async () => {
      const leader = await this.cluster.api(server, null).get<string>("status/leader");
      if (!leader) throw new Error("status/leader is empty");
    });
  }

  /** Replaces the addresses, paths and systemd calls of an instance with their local equivalents. */
  private toLocalScript(server: string, script: string): string {
    return script
      .replaceAll("http://127.0.0.1:8500", `http://${this.cluster.node(server).address}:8500`)
      .replaceAll("/etc/consul.management-token", this.cluster.tokenFile)
      .replaceAll("/usr/local/lib/consul/acl.sh", `sh ${join(this.aclDir, "acl.sh")}`)
      .replaceAll("/etc/consul.acl", this.aclDir)
      .replaceAll("/run/consul.runs", this.runningDigestsFile(server))
      .replaceAll("/run/consul-output.", join(this.outputDir(server), "consul-output."))
      .replaceAll("/run/consul.lock", join(this.cluster.dir, `${server}.lock`))
      .replaceAll("=/etc/consul.d", `=${join(this.cluster.dir, getLocalLayout(server).secretDir)}`)
      .replaceAll("systemctl is-active --quiet consul.service", String(this.cluster.pid(server) !== undefined))
      .replaceAll("systemctl reload consul.service", `kill -HUP ${this.cluster.pid(server) ?? 0}`)
      .replaceAll("systemctl show", "false systemctl show");
  }

  private runShell(server: string, script: string, timeoutSeconds = 120): Promise<InvocationResult> {
    mkdirSync(this.outputDir(server), { recursive: true });
    return runAsAgent(this.toLocalScript(server, script), timeoutSeconds);
  }
}

/** Mirrors the message that converge.sh prints when a reload fails. */
function formatReloadError(error: unknown): string {
  const failure = error instanceof ApiError ? "failed to reload" : "does not answer";
  return `consul-converge: Consul ${failure}: ${formatErrorWithCause(error)}`;
}
