// `init --join`: an agent stack for servers that exist.

import type { AckClusterDetail } from "../../../lib/alicloud/ack-queries";
import type { CloudApi } from "../../../lib/alicloud/api";
import { escapeControlCharacters, shellQuote } from "../../../lib/util/escape";
import { formatDocsPath, formatUpCommand } from "../../../lib/util/hints";
import { isCovered } from "../../../lib/util/ip";
import { getNameOfStack, shortenReference } from "../../../lib/util/stack-reference";
import { UsageError } from "../../framework/command";
import { formatTable, showProgress } from "../../framework/output";
import { describeSharedRules, listDeclaredAgents } from "../../project/related-stacks";
import { AgentConfig, buildAgentConfig } from "./agent-config";
import { selectCluster } from "./cluster";
import { StackFile } from "./create";
import { JoinedStack } from "./joined-stack";
import { InitOptions, Network, Warn } from "./model";
import { NewStack } from "./names";
import { discoverNetwork } from "./network";
import { InstallCommand } from "./project";
import { listSetupCommands, listDeployCommands, listMirrorCommands } from "./report";

export interface AgentPlan {
  readonly joined: JoinedStack;
  readonly region: string;
  readonly network: Network;
  readonly config: AgentConfig;
}

/** The result of `init --join`, as `--json` prints it. */
export interface AgentStackReport {
  readonly ok: true;
  readonly stacks: readonly StackFile[];
  readonly serversStack: string;
  readonly region: string;
  readonly clusterId: string;
  readonly vpcId: string;
  readonly nodeCidrs: readonly string[];
  readonly podCidrs: readonly string[];
  readonly nodeSecurityGroupId: string | undefined;
  /** What the server stack's `allowedCidrs` lack. */
  readonly missingCidrs: { readonly nodes: readonly string[]; readonly api: readonly string[] };
  readonly warnings: readonly string[];
  /** The commands to run next, in order. */
  readonly next: readonly string[];
}

/** @throws UsageError if the cluster already has agents */
export async function discoverAgentStack(
  api: CloudApi,
  joined: JoinedStack,
  options: InitOptions,
  interactive: boolean,
  warn: Warn,
): Promise<AgentPlan> {
  const cluster = await selectCluster(api, options.cluster, interactive);
  const occupant = listDeclaredAgents().find(({ ackClusterId }) => ackClusterId === cluster.id);
  if (occupant) {
    throw new UsageError(
      `the stack ${occupant.stack} already has agents in ${cluster.name}, and a node can run only one`,
    );
  }

  showProgress(`inspecting ${cluster.vpcId}`, true);
  const network = await discoverNetwork(api, cluster, warn);
  await warnAboutServers(joined, cluster, network, warn);

  const config = buildAgentConfig(joined, { cluster, network, context: options.context }, warn);
  return { joined, region: api.region, network, config };
}

async function warnAboutServers(
  { servers }: JoinedStack,
  cluster: AckClusterDetail,
  network: Network,
  warn: Warn,
): Promise<void> {
  if (servers !== undefined && servers.vpcId !== cluster.vpcId) {
    warn(`${cluster.name} is in ${cluster.vpcId}, and the servers are in ${servers.vpcId}. Connect the two VPCs`);
  }

  const id = network.nodeSecurityGroupId;
  const problem = await describeSharedRules(id, listDeclaredAgents(), () => servers?.nodeSecurityGroupId);
  if (problem !== undefined) warn(`${problem}. Set consul:servers.nodeSecurityGroupId to ${id} in the server stack`);
}

interface Created {
  readonly stack: NewStack;
  readonly files: readonly StackFile[];
  readonly serversStack: string;
  readonly install: InstallCommand | undefined;
}

export function buildAgentStackReport(
  { joined, region, network, config }: AgentPlan,
  { stack, files, serversStack, install }: Created,
  options: InitOptions,
  warnings: readonly string[],
): AgentStackReport {
  const { clusterId, vpcId, nodeCidrs, podCidrs, nodeSecurityGroupId } = network;
  const listMissing = (key: "nodes" | "api"): string[] =>
    nodeCidrs.filter((cidr) => !isCovered(cidr, joined.servers?.allowedCidrs?.[key] ?? []));
  const missingCidrs = { nodes: listMissing("nodes"), api: isScraped(config) ? listMissing("api") : [] };
  const admitsNodes = missingCidrs.nodes.length === 0 && missingCidrs.api.length === 0;

  const placement = { region, network, servers: [] };
  const next = [
    ...listSetupCommands([stack], options, install),
    ...config.secretPaths.map((path) => `pulumi config set -s ${stack.ref} --secret --path ${shellQuote(path)}`),
    ...("consul:imageRegistry" in config.values ? [] : listMirrorCommands(placement, stack)),
    ...(admitsNodes ? [] : [formatUpCommand(shortenReference(serversStack))]),
    ...listDeployCommands(placement, [stack]),
  ];
  const cluster = { region, clusterId, vpcId, nodeCidrs, podCidrs, nodeSecurityGroupId };
  return { ok: true, stacks: files, serversStack, ...cluster, missingCidrs, warnings, next };
}

/** Prometheus is the only pod that calls the servers' API. */
function isScraped({ values }: AgentConfig): boolean {
  const monitoring = values["consul:monitoring"] as { scrape?: unknown } | undefined;
  return monitoring !== undefined && monitoring.scrape !== false;
}

export function formatAgentStackReport(report: AgentStackReport): string {
  const { stacks, serversStack, clusterId, nodeCidrs, podCidrs, nodeSecurityGroupId, missingCidrs, next } = report;
  const formatRows = (rows: readonly (readonly [string, readonly string[]])[]): string[] => {
    const cells = rows.filter(([, items]) => items.length > 0).map(([label, items]) => [label, items.join(", ")]);
    return formatTable(cells).map((line) => `  ${line}`);
  };

  const missing = formatRows([
    ["allowedCidrs.nodes", missingCidrs.nodes],
    ["allowedCidrs.api", missingCidrs.api],
  ]);
  const name = getNameOfStack(serversStack);
  const lines = [
    `Wrote ${stacks.map(({ file }) => file).join(" and ")}, for agents in ${clusterId}.`,
    "",
    ...formatRows([
      ["nodes", nodeCidrs],
      ["pods", podCidrs],
      ["security group", nodeSecurityGroupId === undefined ? [] : [nodeSecurityGroupId]],
    ]),
    "",
    ...(missing.length === 0
      ? [`The servers of ${name} already admit these nodes.`]
      : [`The servers must admit these nodes. In consul:servers of ${name}, add to:`, "", ...missing]),
    "",
    "These nodes and pods, and those of the servers' other clusters, must reach each other",
    `(${formatDocsPath("operations/replace-cluster.md")}). Next:`,
    "",
    ...next.map((command) => `  ${command}`),
  ];
  return `${escapeControlCharacters(lines.join("\n"))}\n`;
}
