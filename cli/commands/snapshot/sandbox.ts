import { spawn } from "child_process";
import { randomBytes, randomUUID } from "crypto";
import { once } from "events";
import { closeSync, createReadStream, openSync, readFileSync, writeFileSync } from "fs";
import { IncomingMessage, request as httpRequest } from "http";
import { AddressInfo, createServer } from "net";
import { text } from "stream/consumers";
import { pipeline } from "stream/promises";
import { setTimeout as sleep } from "timers/promises";
import { Workspace } from "./workspace";

/** A single Consul server on loopback that exists until the command ends. */
export interface Sandbox {
  readonly restore: (file: string) => Promise<void>;
  /** Returns the length of a list in the HTTP API, or the number of fields of an object. */
  readonly count: (path: string) => Promise<number>;
}

const startTimeoutMs = 120_000;

/** Consul also stops if the command is killed: the shell reads until the command's end of the pipe is closed. */
const superviseScript = 'exec 3<&0; { read -r _ <&3; kill -KILL $$; } & exec "$@"';

export async function startSandbox(consul: string, datacenter: string, workspace: Workspace): Promise<Sandbox> {
  const token = randomUUID();
  const [http = 0, server = 0, serf = 0] = await findFreePorts(3);
  const configFile = workspace.path("sandbox.json");
  const config = buildConfig(datacenter, workspace.path("sandbox"), token, { http, server, serf_lan: serf });
  writeFileSync(configFile, JSON.stringify(config), { mode: 0o600 });

  const logFile = workspace.path("sandbox.log");
  const log = openSync(logFile, "w", 0o600);
  const child = spawn("sh", ["-c", superviseScript, "sh", consul, "agent", "-config-file", configFile], {
    stdio: ["pipe", log, log],
    // Consul unpacks the snapshot there.
    env: { PATH: process.env.PATH, TMPDIR: workspace.path("") },
  });
  closeSync(log);
  const exited = once(child, "exit");
  workspace.onClose(() => (child.stdin?.end(), exited));

  async function call(method: string, path: string, file?: string): Promise<string> {
    const headers = { "X-Consul-Token": token };
    const request = httpRequest({ host: "127.0.0.1", port: http, method, path: `/v1/${path}`, headers, agent: false });
    const sent = pipeline(file === undefined ? [] : createReadStream(file), request);
    const [[response]] = await Promise.all([once(request, "response") as Promise<[IncomingMessage]>, sent]);

    const body = await text(response);
    if (response.statusCode === 404) return "[]";
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${body.trim()}`);
    return body;
  }

  const describeFailure = (what: string, cause: unknown) => {
    const lines = readFileSync(logFile, "utf8").trim().split("\n");
    const logLine = lines.find((line) => line.startsWith("panic:")) ?? lines.at(-1) ?? "";
    return new Error(`${what}: ${(cause as Error).message}. Consul's log: ${logLine}`, { cause });
  };

  const deadline = Date.now() + startTimeoutMs;
  for (;;) {
    try {
      await call("GET", "acl/token/self?consistent");
      break;
    } catch (error) {
      const hasExited = child.exitCode !== null || child.signalCode !== null;
      if (hasExited || Date.now() >= deadline) throw describeFailure("the throwaway Consul did not start", error);
    }
    await sleep(100);
  }

  return {
    restore: async (file) => {
      await call("PUT", "snapshot", file).catch((error: unknown) => {
        throw describeFailure("Consul cannot restore the snapshot", error);
      });
    },
    count: async (path) => Object.keys(JSON.parse(await call("GET", path)) as object).length,
  };
}

/** ACLs hide the data from other users of this machine. Peering and the CA would contact the systems in a snapshot. */
function buildConfig(datacenter: string, dataDir: string, token: string, ports: Record<string, number>): object {
  return {
    server: true,
    bootstrap: true,
    datacenter,
    node_name: "snapshot-verify",
    data_dir: dataDir,
    bind_addr: "127.0.0.1",
    ports: { dns: -1, https: -1, grpc: -1, grpc_tls: -1, serf_wan: -1, ...ports },
    encrypt: randomBytes(32).toString("base64"),
    acl: { enabled: true, default_policy: "deny", tokens: { initial_management: token, agent: token } },
    connect: { enabled: false },
    peering: { enabled: false },
    performance: { raft_multiplier: 1 },
    disable_update_check: true,
    log_level: "warn",
  };
}

async function findFreePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));

  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}
