// The fixture for tests that need a real local cluster. ../runner/mocha-hooks.ts prints its logs if a test fails.

import { execFile } from "child_process";
import { randomUUID } from "crypto";
import { mkdirSync, mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { promisify } from "util";
import { getLocalServers } from "../../../cli/local-cluster/contents";
import { Cluster, ClusterOptions, loopbackConfig } from "../../../cli/local-cluster/supervisor";
import type { ConsulClient, Request, Response, Send } from "../../../lib/consul/api/client";
import { sendHttp } from "../../../lib/consul/api/http";
import type { ConsulNode } from "../../../lib/consul/node";
import { failOver, selectLastError, toError } from "../../../lib/util/failover";
import { createShellClient } from "../../../lib/transport/consul-client";
import { resolveTestedConsul } from "../runner/consul-binary";
import { reservePrefix } from "./addresses";

export interface TestClusterOptions extends Pick<ClusterOptions, "binary" | "config" | "now" | "onCrash"> {
  /** The directory of an earlier cluster, to start on its data. */
  readonly dir?: string;
  /** Defaults to 3. With 1, the stack still declares three, so commands that check the quorum fail. */
  readonly servers?: 1 | 3 | 5;
  /** Defaults to 1. */
  readonly agents?: number;
  /** Added to the nodes in consul:servers. */
  readonly serverSettings?: object;
  /** How long a node caches tokens and policies, for a test that would otherwise wait for Consul's 30 s. */
  readonly aclCacheSeconds?: number;
}

export class TestCluster extends Cluster {
  /** The first three octets of the addresses. Servers start at .11, agents at .21, and the rest is for the test. */
  readonly prefix: string;
  /** The overrides of Pulumi.local.yaml. */
  readonly config: Readonly<Record<string, string>>;
  /** For the test's own files. It contains the cluster's directory. */
  readonly tempDir: string;

  private readonly hasOneServer: boolean;
  private readonly aclCacheSeconds: number | undefined;

  constructor({ servers = 3, agents = 1, serverSettings, aclCacheSeconds, ...options }: TestClusterOptions = {}) {
    const prefix = reservePrefix();
    const tempDir = join(tmpdir(), `cluster-${randomUUID().slice(0, 8)}`);
    const config = { ...loopbackConfig(prefix, Math.max(servers, 3), agents), ...options.config };
    config["consul:servers"] = JSON.stringify({ ...JSON.parse(config["consul:servers"] ?? ""), ...serverSettings });
    super({ dir: join(tempDir, "cluster"), ...options, config });

    this.prefix = prefix;
    this.config = config;
    this.tempDir = tempDir;
    this.hasOneServer = servers === 1;
    this.aclCacheSeconds = aclCacheSeconds;
  }

  /** The options with which a command finds this cluster. */
  get cliOptions(): string[] {
    return [
      "--dir",
      this.dir,
      ...Object.entries(this.config).flatMap(([key, value]) => ["--config", `${key}=${value}`]),
    ];
  }

  override get nodes(): readonly ConsulNode[] {
    return super.nodes.filter(({ name, role }) => !this.hasOneServer || role === "agent" || name === "server-1");
  }

  override async boot(): Promise<void> {
    mkdirSync(this.tempDir, { recursive: true });
    this.consul ||= await resolveTestedConsul();
    await super.boot();
  }

  /** Passes what the stack's settings do not allow as flags, which outrank the configuration files. */
  override start(name: string, node: ConsulNode = this.node(name)): void {
    const { aclCacheSeconds } = this;
    const flags: string[] = [];

    if (this.hasOneServer && node.role === "server") flags.push("-bootstrap-expect=1");
    if (aclCacheSeconds !== undefined) {
      flags.push(`-hcl=acl { token_ttl = "${aclCacheSeconds}s", policy_ttl = "${aclCacheSeconds}s" }`);
    }

    // The wrapper of an agent would restart it once, because most of the declared servers are unreachable.
    const files = node.files.filter(({ path }) => !(this.hasOneServer && path.endsWith("/sweep.sh")));
    super.start(name, { ...node, files, command: [...node.command, ...flags] });
  }

  /**
   * Sends requests over HTTP, and runs scripts unencrypted. The program's own client starts a shell, OpenSSL and curl
   * for each batch, so use that only where the transport matters.
   */
  createDirectClient(proxyUrl?: string): ConsulClient {
    const sendTo = async ({ name }: { name: string }, requests: readonly Request[]): Promise<Response[]> => {
      const endpoint = { url: proxyUrl ?? this.api(name).address, token: this.managementToken };
      const responses: Response[] = [];
      for (const request of requests) responses.push(await sendHttp(endpoint, request));
      return responses;
    };
    const send: Send = (requests) =>
      failOver(
        getLocalServers(this).servers,
        (server) => sendTo(server, requests).catch(toError),
        selectLastError("no Consul server is running"),
      );

    const runShell = async (script: string): Promise<string> => {
      const cwd = mkdtempSync(join(this.tempDir, "shell-"));
      const env = { PATH: process.env.PATH, CONSUL_HTTP_ADDR: this.api(await this.waitForLeader()).address };
      const shell = promisify(execFile)("sh", ["-eu"], { cwd, env, maxBuffer: Infinity });
      shell.child.stdin?.end(script);
      return (await shell).stdout;
    };
    return { ...createShellClient(runShell, this.managementToken), send };
  }

  async remove(): Promise<void> {
    await this.stop();
    rmSync(this.tempDir, { recursive: true, force: true });
  }
}

/** Runs a cluster for the enclosing suite. It is up in the `before` hooks that are defined after this call. */
export function useCluster(options?: TestClusterOptions): TestCluster {
  const cluster = new TestCluster(options);

  before("start the cluster", async function () {
    this.timeout("30m"); // The first run builds Consul.
    await cluster.boot();
  });
  after("remove the cluster", () => cluster.remove());
  return cluster;
}
