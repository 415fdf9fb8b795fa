// The stack file of a new agent stack, from that of the stack whose servers it joins.

import { parse, stringify } from "yaml";
import type { AckClusterDetail } from "../../../lib/alicloud/ack-queries";
import { formatPortableDocsPath, formatSchemaComment } from "../../../lib/util/hints";
import { cidrContains, isCidr } from "../../../lib/util/ip";
import { parseSettings } from "../../../settings";
import { parseConfigValue, readProject } from "../../project/stack-file";
import { JoinedStack } from "./joined-stack";
import { Network, Warn } from "./model";
import { quote } from "./quote";
import { renderAgents } from "./render";

type Block = Record<string, unknown>;

/** What stays in the joined stack. */
const uncopiedSettings = [
  ...["servers", "serversStack", "datacenter", "downloadMirror", "downloadSha256", "raftMultiplier", "machines"],
  ...["gossip", "certificates", "tokens", "gate", "migration", "backups", "peers", "alerts", "contents", "secretKeys"],
].map((setting) => `consul:${setting}`);

const clusterAccessKeys = ["ackClusterId", "privateEndpoint", "context", "kubeconfig"];

export interface AgentConfig {
  /** By key, without `consul:serversStack`. */
  readonly values: Block;
  /** The settings that were left out because they are encrypted for the joined stack, as `pulumi config set --path` takes them. */
  readonly secretPaths: readonly string[];
}

interface NewCluster {
  readonly cluster: AckClusterDetail;
  readonly network: Network;
  readonly context: string | undefined;
}

/** @throws SettingsError if the result is not valid */
export function buildAgentConfig(joined: JoinedStack, target: NewCluster, warn: Warn): AgentConfig {
  const { cluster, network } = target;
  const initial = parse(renderAgents(target).join("\n")) as Block;
  const copied = copySettings(joined);

  const values: Block = { ...copied, ...("consul:agents" in copied ? {} : initial), "alicloud:region": cluster.region };
  const change = (key: string, changes: Block): void => {
    if (key in values) values[key] = { ...(values[key] as Block), ...changes };
  };
  change("consul:cluster", Object.fromEntries(clusterAccessKeys.map((key) => [key, undefined])));
  change("consul:cluster", initial["consul:cluster"] as Block);
  change("consul:agents", { nodeSecurityGroupId: network.nodeSecurityGroupId });
  change("consul:logins", { apiServer: cluster.privateEndpoint ?? cluster.publicEndpoint });

  const { clusterIp } = (values["consul:dns"] ?? {}) as { clusterIp?: string };
  if (clusterIp !== undefined && !(isCidr(cluster.serviceCidr) && cidrContains(cluster.serviceCidr, clusterIp))) {
    change("consul:dns", { clusterIp: undefined });
    warn(`consul:dns.clusterIp is not copied. Set it to a free address in the new cluster's ${cluster.serviceCidr}`);
  }
  validate(values, cluster.region);

  const secretPaths = joined.unresolved.filter((path) => {
    const [key = "", field = ""] = path.split(/[.[]/);
    return isCopied(key) && !(key === "consul:cluster" && clusterAccessKeys.includes(field));
  });
  const pulumiPaths = new Map(Object.entries(values).flatMap(([key, value]) => listPulumiPaths(value, key, key)));
  return {
    values: omitPaths(values, "", secretPaths) as Block,
    secretPaths: secretPaths.map((path) => pulumiPaths.get(path) ?? path),
  };
}

/** Pairs the path of each nested value with Pulumi's, in which a key such as `db.password` needs quotes. */
function listPulumiPaths(value: unknown, path: string, pulumiPath: string): [string, string][] {
  if (typeof value !== "object" || value === null) return [[path, pulumiPath]];
  if (Array.isArray(value)) {
    return value.flatMap((item, i) => listPulumiPaths(item, `${path}[${i}]`, `${pulumiPath}[${i}]`));
  }

  return Object.entries(value).flatMap(([key, child]) => {
    const segment = /^[a-z][\w-]*$/i.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
    return listPulumiPaths(child, `${path}.${key}`, pulumiPath + segment);
  });
}

function isCopied(key: string): boolean {
  return /^(alicloud|consul):/.test(key) && !uncopiedSettings.includes(key);
}

function copySettings({ config }: JoinedStack): Block {
  const inherited = readProject().config;
  const keys = Object.keys(config).filter((key) => isCopied(key) && config[key] !== inherited[key]);
  return Object.fromEntries(keys.map((key) => [key, parseConfigValue(config, key)]));
}

/** Encrypted values still have their placeholders here. */
function validate(values: Block, region: string): void {
  const { config } = readProject();
  const inherited = Object.keys(config).map((key) => [key, parseConfigValue(config, key)] as const);
  const settings = [...inherited, ...Object.entries(omitPaths(values, "", []) as Block)]
    .filter(([key]) => key.startsWith("consul:"))
    .map(([key, value]) => [key.slice("consul:".length), value] as const);

  parseSettings({ ...Object.fromEntries(settings), serversStack: "organization/consul/servers" }, () => true, region);
}

/** Also omits the keys whose value is undefined. */
function omitPaths(value: unknown, path: string, omitted: readonly string[]): unknown {
  if (omitted.includes(path)) return undefined;
  if (Array.isArray(value)) return value.map((item, i) => omitPaths(item, `${path}[${i}]`, omitted));
  if (typeof value !== "object" || value === null) return value;

  const entries = Object.entries(value)
    .map(([key, child]) => [key, omitPaths(child, path === "" ? key : `${path}.${key}`, omitted)] as const)
    .filter(([, child]) => child !== undefined);
  return Object.fromEntries(entries);
}

export function renderAgentStackFile({ values }: AgentConfig, joined: JoinedStack, serversStack: string): string {
  const config = { "consul:serversStack": serversStack, ...values };
  return [
    formatSchemaComment(),
    `# Written by \`init\`, from ${quote(joined.ref)}. All settings are in ${formatPortableDocsPath("reference/settings.md")}.`,
    // Pulumi reads some unquoted strings as YAML 1.1 does.
    stringify({ config }, { compat: "yaml-1.1", lineWidth: 0, aliasDuplicateObjects: false }),
  ].join("\n");
}
