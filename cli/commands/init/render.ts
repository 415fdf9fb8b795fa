import { canEncryptSystemDisk, offersZoneRedundantStorage } from "../../../lib/alicloud/regions";
import { appLabel } from "../../../lib/apps/injection";
import { recommendedVersion } from "../../../lib/consul/versions/releases";
import { parseMinorVersion } from "../../../lib/kubernetes/version";
import { formatDocsPath, formatPortableDocsPath, formatSchemaComment } from "../../../lib/util/hints";
import { suggestRamPrefix } from "../../../settings/blocks/backups";
import { chooseBucketName, chooseTimeZone } from "./defaults";
import { Network, Plan, Server, Warn } from "./model";
import { NewStack } from "./names";
import { quote, quoteList } from "./quote";

/** Kubernetes 1.36 is the first to serve MutatingAdmissionPolicy by default. */
const minInjectionMinorVersion = 36;

/**
 * Renders a stack file.
 * @param serversStack the fully qualified name of the server stack, for an agent stack
 */
export function renderStackFile(plan: Plan, role: NewStack["role"], serversStack = ""): string {
  const hasServers = role !== "agents";
  const hasAgents = role !== "servers";

  const config = [
    `alicloud:region: ${quote(plan.region)}`,
    plan.environment === "prod"
      ? "# prod protects the instances, the disks and the CA key from `pulumi destroy`."
      : "# Change this to prod to protect the instances, the disks and the CA key from `pulumi destroy`.",
    `consul:environment: ${plan.environment}`,
    `consul:version: ${recommendedVersion}`,
    hasServers ? `consul:datacenter: ${quote(plan.datacenter)}` : `consul:serversStack: ${quote(serversStack)}`,
    ...(hasServers ? ["consul:servers:", ...indent(renderServers(plan))] : []),
    ...(hasAgents ? renderAgents(plan) : []),
    ...(hasServers ? renderBackups(plan) : []),
    ...(plan.environment === "dev" ? [] : renderMaintenance(plan)),
  ];

  const header = `# Written by \`init\`. All settings are in ${formatPortableDocsPath("reference/settings.md")}.`;
  return `${[formatSchemaComment(), header, "config:", ...indent(config)].join("\n")}\n`;
}

function renderServers({ network, hardware, servers }: Plan): string[] {
  const { vpcId, nodeCidrs, podCidrs, nodeSecurityGroupId } = network;
  const { imageId, instanceType, diskCategory } = hardware;

  const lines = [
    "platform: ecs",
    `vpcId: ${quote(vpcId)}`,
    "# Pinned, so that a newly published image does not affect the servers.",
    `imageId: ${quote(imageId)}`,
    `instanceType: ${quote(instanceType)}`,
  ];
  if (diskCategory !== "cloud_essd") {
    lines.push(...["systemDisk", "dataDisk"].flatMap((disk) => [`${disk}:`, `  category: ${quote(diskCategory)}`]));
  }

  lines.push("nodes:", ...indent(servers.flatMap(renderServer)));
  lines.push(
    "allowedCidrs:",
    "  # The vSwitches of the node pools. If you add one to a node pool, add it here too.",
    `  nodes: ${quoteList(nodeCidrs)}`,
  );
  if (podCidrs.length > 0) {
    lines.push(`  # For Prometheus to scrape the servers, add the pods to \`api\`: ${quoteList(podCidrs)}`);
  }

  if (nodeSecurityGroupId !== undefined) {
    lines.push(
      "# The stack adds rules to this group of the nodes, to allow gossip from the servers.",
      `nodeSecurityGroupId: ${quote(nodeSecurityGroupId)}`,
    );
  }
  return lines;
}

function renderServer({ name, vswitch, address }: Server): string[] {
  const lines = [
    `- name: ${name}`,
    `  zone: ${quote(vswitch.zone)}`,
    `  vswitchId: ${quote(vswitch.id)}`,
    `  vswitchCidr: ${quote(vswitch.cidr)}`,
    `  address: ${quote(address)}`,
  ];
  if (canEncryptSystemDisk(vswitch.zone)) return lines;

  return [
    ...lines,
    "  # ECS cannot encrypt a system disk in this zone. It stores this server's TLS key and tokens.",
    "  systemDiskEncrypted: false",
  ];
}

export function renderAgents({ network, context }: Pick<Plan, "network" | "context">): string[] {
  const ack = [
    `ackClusterId: ${quote(network.clusterId)}`,
    ...(network.hasPublicEndpoint ? [] : ["privateEndpoint: true"]),
  ];
  const access = context === undefined ? ack : [`context: ${quote(context)}`];

  return [
    `# The ACK cluster ${quote(network.clusterName)}.`,
    "consul:cluster:",
    ...indent(access),
    "# One agent on every node.",
    "consul:agents:",
    `  # Keeps HTTP lookups working while an agent is down (${formatPortableDocsPath("reference/cache.md")}).`,
    "  cache:",
    "    enabled: true",
    `  # Takes dead and terminating pods out of discovery (${formatPortableDocsPath("reference/controller.md")}).`,
    "  controller:",
    "    enabled: true",
    ...indent(renderInjection(network)),
    "# Applications on Spring Cloud Consul before 4.0 need http-check, here or in their consul:apps entry.",
    `# See ${formatPortableDocsPath("reference/spring.md")}.`,
    "consul:springDiscovery: heartbeat",
  ];
}

function supportsInjection({ kubernetesVersion }: Network): boolean {
  return (parseMinorVersion(kubernetesVersion) ?? 0) >= minInjectionMinorVersion;
}

export function warnAboutInjection(network: Network, warn: Warn): void {
  if (supportsInjection(network)) return;

  warn(
    `the label ${appLabel} will not connect pods, because that needs Kubernetes 1.${minInjectionMinorVersion}, and the ` +
      `cluster has ${network.kubernetesVersion || "an unknown version"}. Connect them without the label ` +
      `(${formatDocsPath("operations/applications.md#connect-without-the-label")}), or upgrade the cluster and set ` +
      "consul:agents.injection.enabled to true",
  );
}

function renderInjection(network: Network): string[] {
  if (!supportsInjection(network)) return [];

  return [
    `# Connects a pod that has the label ${appLabel} (${formatPortableDocsPath("operations/applications.md#the-label")}).`,
    "injection:",
    "  enabled: true",
  ];
}

function renderBackups(plan: Plan): string[] {
  const onDisks = ["consul:backups:", "  everyHours: 1", "  keep: 48"];
  // OSS does not delete a bucket that has objects, so a bucket would fail the `pulumi destroy` of a trial.
  if (plan.environment === "dev") {
    return ["# Snapshots on the servers' disks. They are lost with the stack.", ...onDisks];
  }

  return [
    "# Snapshots on the servers' disks, and in a bucket that the stack creates.",
    ...onDisks,
    `  bucket: ${quote(chooseBucketName(plan))}`,
    ...(offersZoneRedundantStorage(plan.region) ? ["  redundancy: ZRS"] : []),
    "  bucketDays: 30",
    "  noncurrentDays: 7",
    `  ramPrefix: ${quote(suggestRamPrefix(plan.datacenter, plan.region))}`,
  ];
}

function renderMaintenance({ region }: Plan): string[] {
  return [
    "# When a scheduled pipeline may renew certificates and check for drift.",
    "consul:maintenance:",
    "  days: [tue, wed, thu]",
    '  from: "02:00"',
    '  to: "05:00"',
    `  timeZone: ${chooseTimeZone(region)}`,
  ];
}

function indent(lines: readonly string[]): string[] {
  return lines.map((line) => `  ${line}`);
}
