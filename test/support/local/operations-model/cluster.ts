// The local cluster on which sequences of operations run.

import { ok } from "assert/strict";
import { rmSync } from "fs";
import { join } from "path";
import { Api, ApiError } from "../../../../cli/local-cluster/api";
import { readRunState } from "../../../../cli/local-cluster/cluster-directory";
import { loopbackConfig } from "../../../../cli/local-cluster/supervisor";
import { getLocalLayout } from "../../../../lib/consul/config/local-layout";
import { eventually } from "../../harness/health";
import { Project } from "../../engine/project";
import { reservePrefix } from "../addresses";
import { LocalProject, superviseProject } from "../local-project";

export const servers = ["server-1", "server-2", "server-3"] as const;
export const agents = ["agent-1", "agent-2"] as const;

export interface ModelCluster extends LocalProject {
  readonly directory: string;
  /** The applications' token, which no operation may change. */
  readonly appToken: string;
}

export interface Token {
  readonly AccessorID: string;
  readonly SecretID: string;
}

export interface KvEntry {
  readonly Key: string;
  readonly Value: string | null;
  readonly Session?: string;
}

export async function startModelCluster(): Promise<ModelCluster> {
  const project = new Project("local");
  project.editConfig((config) => {
    const nodes = loopbackConfig(reservePrefix(), servers.length, agents.length);
    for (const [key, value] of Object.entries(nodes)) config[key] = JSON.parse(value);
  });
  const local = await superviseProject(project, "local");

  const rules = 'key_prefix "" { policy = "write" } session_prefix "" { policy = "write" }';
  await eventually("the policy cannot be created", async () => {
    const policies = await local.api(servers[0]).get<{ Name: string }[]>("acl/policies?consistent");
    if (policies.some(({ Name }) => Name === "app")) return;
    await local.api(servers[0]).put("acl/policy", { Name: "app", Rules: rules });
  });

  const { SecretID } = await createToken(local);
  return { ...local, directory: join(project.workDir, ".local/cluster-local"), appToken: SecretID };
}

/** Returns once every server knows the token, because an agent remembers a denial for 30 s. */
export async function createToken(local: LocalProject): Promise<Token> {
  const token = await eventually("a token cannot be created", () =>
    local.api(servers[0]).put<Token>("acl/token", { Description: "user", Policies: [{ Name: "app" }] }),
  );
  for (const server of servers) {
    const api = new Api(local.api(server).address, token.SecretID);
    await eventually(`${server} does not know a new token`, () => api.get("acl/token/self?stale"));
  }
  return token;
}

export function connectAsApp(cluster: ModelCluster, node: string): Api {
  return new Api(cluster.api(node).address, cluster.appToken);
}

export async function readEntries(api: Api, query: string): Promise<KvEntry[]> {
  try {
    return await api.get<KvEntry[]>(`kv/${query}`);
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return [];
    throw error;
  }
}

export function toValues(entries: readonly KvEntry[]): Map<string, string> {
  return new Map(entries.map(({ Key, Value }) => [Key, Buffer.from(Value ?? "", "base64").toString()]));
}

export function listStoppedServers({ directory }: ModelCluster): string[] {
  const running = readRunState(directory)?.nodes;
  return servers.filter((server) => running?.has(server) !== true);
}

/** Simulates a power failure. */
export async function killServers(cluster: ModelCluster, names: readonly string[]): Promise<void> {
  const { nodes } = JSON.parse(cluster.readFile("run.json")) as { nodes: Record<string, { pid: number }> };
  for (const name of names) process.kill(nodes[name]?.pid ?? NaN, "SIGKILL");

  await eventually("a killed server is still running", () => {
    ok(names.every((name) => listStoppedServers(cluster).includes(name)));
    return Promise.resolve();
  });
}

export function deleteDisk({ directory }: ModelCluster, server: string): void {
  rmSync(join(directory, getLocalLayout(server).dataDir), { recursive: true });
}
