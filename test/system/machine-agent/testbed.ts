import { ok } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import { AgentInstanceConfig, renderAgentUserData } from "../../../lib/instance/agent-user-data";
import { testedVersion } from "../../support/runner/consul-binary";
import { ExecResult, Machine, Network } from "../../support/system/machine";
import { checkThreeHealthyVoters, RenderedStack } from "../../support/system/prod-servers";

export interface AgentTestbed {
  readonly network: Network;
  readonly server: Machine;
  /** What the user data of an agent of these servers is rendered from. */
  readonly agent: AgentInstanceConfig;
  /** Can register any service. */
  readonly token: string;
}

export const api = "http://127.0.0.1:8500/v1";
export const checkLeader = `curl -sSf ${api}/status/leader | grep -q :8300`;

export async function createAgentTestbed(
  network: Network,
  servers: readonly Machine[],
  { outputs }: RenderedStack,
): Promise<AgentTestbed> {
  const [server] = servers as [Machine];
  await server.waitUntil(checkThreeHealthyVoters, 180);
  await server.waitUntil(`curl -sSf ${api}/catalog/services | grep consul`);
  const gossipKeys = JSON.parse(await server.run("cat /opt/consul/data/serf/local.keyring")) as string[];

  const agent: AgentInstanceConfig = {
    config: {
      datacenter: outputs.datacenter ?? "",
      retryJoin: servers.map(({ address }) => address),
      logLevel: "info",
      telemetryRetention: "360s",
      leaveOnStop: false,
      reconnectTimeout: "15m",
      extraConfig: {},
    },
    ca: outputs.caCertificate ?? "",
    secrets: { gossipKeys, agentToken: outputs.agentToken ?? "" },
    version: testedVersion,
    downloadMirror: network.mirror.url,
    downloadSha256: "",
    dns: true,
  };
  return { network, server, agent, token: outputs.managementToken ?? "" };
}

export function withConfig(
  agent: AgentInstanceConfig,
  config: Partial<AgentInstanceConfig["config"]>,
): AgentInstanceConfig {
  return { ...agent, config: { ...agent.config, ...config } };
}

/** Returns the first group of a match in the manual. */
export function quoteManual(pattern: RegExp): string {
  const text = pattern.exec(readFileSync(join(programDir, "docs/operations/vm-agents.md"), "utf8"))?.[1];
  ok(text, `the manual does not match ${pattern}`);
  return text;
}

/** Runs the user data with the command that the manual passes to ssh. */
export function runUserData(machine: Machine, agent: AgentInstanceConfig): Promise<ExecResult> {
  const command = quoteManual(/machineUserData .* ssh root@MACHINE '(.*)'/);
  return machine.exec(command, { input: renderAgentUserData(agent), timeout: 240 });
}

export async function applyUserData(machine: Machine, agent: AgentInstanceConfig): Promise<string> {
  const { code, stdout, stderr } = await runUserData(machine, agent);
  ok(code === 0, stdout + stderr);
  return stdout + stderr;
}

export async function writeFiles(machine: Machine, files: Readonly<Record<string, string>>): Promise<void> {
  for (const [path, input] of Object.entries(files)) {
    await machine.run(`cat | install -D -m 0644 /dev/stdin '${path}'`, { input });
  }
}

export async function reboot(machine: Machine): Promise<void> {
  await machine.shutdown();
  await machine.boot();
}

/** Waits until the agent has joined, and returns the IDs of the owner's services on it. */
export async function listServices(machine: Machine): Promise<string[]> {
  await machine.waitUntil(checkLeader);
  const services = JSON.parse(await machine.run(`curl -sSf ${api}/agent/services`)) as object;
  return Object.keys(services).filter((id) => id !== "consul-members");
}
