import { isIPv4 } from "net";
import { schema } from "../../../settings";
import { packaged } from "../../project/paths";
import { Cluster } from "./inspect";
import type { AdoptionPlan } from "./plan";

const secretHint = "set with pulumi config set --secret --path";

/** Renders the initial stack file for a plan. Values that the inspection could not determine become placeholders. */
export function renderStackFile(cluster: Cluster, plan: AdoptionPlan, ca: string | undefined): string {
  const { datacenter } = cluster;
  const { document, version } = plan;
  const replacesServers = plan.way === "takeover";
  const hasValidDatacenter = datacenter !== undefined && schema.shape.datacenter.safeParse(datacenter).success;
  const lines: string[] = [];

  if (!packaged) lines.push("# yaml-language-server: $schema=settings/stack-file.schema.json");
  lines.push(`# See ${document} for the steps. Replace every <placeholder>.`, "config:");

  if (replacesServers) lines.push(`  alicloud:region: ${renderPlaceholder("region of the new servers")}`);
  lines.push(
    "  consul:environment: prod",
    `  consul:datacenter: ${hasValidDatacenter ? quote(datacenter) : renderPlaceholder("name of the datacenter")}`,
    `  consul:version: ${version === undefined ? renderPlaceholder("version of the oldest server") : quote(version)}`,
  );
  lines.push(...(replacesServers ? renderMigrationSettings(cluster) : renderExistingServerSettings(cluster, ca)));

  return `${lines.join("\n")}\n`;
}

function renderMigrationSettings(cluster: Cluster): string[] {
  const lines = [
    "  consul:migration:",
    `    servers: ${renderServerAddresses(cluster)}`,
    `    acl: ${renderLegacyAclPolicy(cluster)}`,
  ];

  if (cluster.config?.encrypted !== false) {
    lines.push("  consul:gossip:", `    existingKey: ${renderGossipKeyPlaceholder()}`);
  }

  lines.push(
    "  consul:servers:",
    "    platform: ecs",
    `    vpcId: ${renderPlaceholder("VPC of the new servers")}`,
    `    imageId: ${renderPlaceholder("a pinned image ID")}`,
    "    allowedCidrs:",
    `      nodes: [${renderPlaceholder("CIDR blocks of the legacy servers and all agents")}]`,
    "    nodes:",
    ...chooseServerNames(cluster).map(renderNode),
  );
  return lines;
}

/** The default ACL policy of the legacy servers, or "none" if they have ACLs disabled. */
function renderLegacyAclPolicy({ acls, config }: Cluster): string {
  if (acls === false) return "none";

  const policy = config?.defaultPolicy;
  if (policy === "allow" || policy === "deny") return policy;
  return renderPlaceholder("default_policy of the legacy servers, or none if ACLs are disabled");
}

/** Chooses three or five names that no existing member uses. */
function chooseServerNames({ members, servers }: Cluster): string[] {
  const usedNames = new Set(members.map(({ name }) => name.toLowerCase()));
  const candidates = Array.from({ length: 99 }, (_, index) => `consul-${index + 1}`);
  const count = servers.length > 3 ? 5 : 3;
  return candidates.filter((name) => !usedNames.has(name)).slice(0, count);
}

function renderNode(name: string): string {
  const zone = renderPlaceholder("zone");
  const vswitchId = renderPlaceholder("vSwitch in that zone");
  const address = renderPlaceholder("free IP address in that vSwitch");
  return `      - { name: ${name}, zone: ${zone}, vswitchId: ${vswitchId}, address: ${address} }`;
}

function renderExistingServerSettings(cluster: Cluster, ca: string | undefined): string[] {
  const { acls, config, members } = cluster;
  const lines = [
    "  consul:cluster:",
    `    context: ${renderPlaceholder("kubeconfig context, or use ackClusterId instead")}`,
    "  consul:servers:",
    "    platform: existing",
    `    addresses: ${renderServerAddresses(cluster)}`,
  ];

  if (config?.encrypted !== false) lines.push(`    gossipKey: ${renderGossipKeyPlaceholder()}`);

  const usesTls = ca !== undefined || members.some((member) => member.tls);
  if (usesTls) {
    const caCertificate = ca === undefined ? renderPlaceholder("PEM CA certificate from `ca_file`") : quote(ca);
    lines.push(`    caCertificate: ${caCertificate}`);
    if (config?.autoEncrypt === false) lines.push("    autoEncrypt: false");
  }

  if (acls !== false) lines.push(`    managementToken: ${renderPlaceholder(`a token with acl:write, ${secretHint}`)}`);
  if (acls === true && config?.defaultPolicy === "allow") lines.push("    aclDefaultPolicy: allow");

  lines.push("  consul:agents: {}");
  return lines;
}

function renderServerAddresses({ servers }: Cluster): string {
  return `[${servers.filter(isIPv4).map(quote).join(", ")}]`;
}

function renderGossipKeyPlaceholder(): string {
  return renderPlaceholder(`the gossip key from \`encrypt\`, ${secretHint}`);
}

/** Settings validation rejects a placeholder that is left in the file, and explains which values are accepted. */
function renderPlaceholder(description: string): string {
  return quote(`<${description}>`);
}

/** Quotes a value so that YAML does not parse it as a number, date or mapping. */
function quote(text: string): string {
  return JSON.stringify(text);
}
