import { canEncryptSystemDisk, isMainlandChina } from "../../lib/alicloud/regions";
import { listVersionWarnings } from "../../lib/consul/versions/advisories";
import { officialSources } from "../../lib/consul/versions/releases";
import { defaultControllerImage } from "../../lib/controller/files";
import { formatCommand, formatDocsPath } from "../../lib/util/hints";
import { defaultCacheImage } from "../../lib/node-cache/config";
import { collectAppWarnings } from "./apps";
import { collectExtraConfigWarnings } from "./extra-config";
import { collectGateWarnings } from "./gate";
import { isWidePublicCidr } from "../../lib/util/ip";
import { formatImageMirrorHint, formatReleaseMirrorHint, MirrorUser } from "./mirror-hint";
import type { Settings } from "../schema";
import { parseDuration } from "../blocks/values";

/** Returns one line for each setting that is valid but risky, with its key, its value and the fix. */
export function collectWarnings(
  settings: Settings,
  region = "",
  { stack, hasExternalSettings }: Omit<MirrorUser, "settings"> = {},
): string[] {
  const { version, servers, agents, migration, downloadMirror, downloadSha256, imageRegistry } = settings;
  const user = { settings, stack, hasExternalSettings };
  const warnings: string[] = [];

  // Local servers listen only on loopback, so they are not exposed.
  if (servers?.platform !== "local") warnings.push(...listVersionWarnings(version, settings));

  if (servers && "extraConfig" in servers) warnings.push(...collectExtraConfigWarnings(servers.extraConfig, "server"));
  if (agents) warnings.push(...collectExtraConfigWarnings(agents.extraConfig, "agent"));

  const downloadsConsul = servers?.platform === "ecs";
  const usesDefaultMirror = downloadMirror === officialSources.downloadMirror;

  if (isMainlandChina(region) && downloadsConsul && usesDefaultMirror) {
    warnings.push(
      `consul:downloadMirror ${downloadMirror} is slow or unreachable from ${region}. Copy Consul to your own bucket with ${formatReleaseMirrorHint(user, region)} (${formatDocsPath("operations/mainland-china.md")})`,
    );
  }

  if (isMainlandChina(region) && pullsFromImageRegistry(settings) && imageRegistry === officialSources.imageRegistry) {
    warnings.push(
      `consul:imageRegistry ${imageRegistry} is on Docker Hub, which is slow or unreachable from ${region}. Copy the image to your own registry with ${formatImageMirrorHint(user)} (${formatDocsPath("operations/mainland-china.md")})`,
    );
  }

  if (isMainlandChina(region)) warnings.push(...collectAddOnImageWarnings(user, region));

  if (downloadsConsul && !usesDefaultMirror && downloadSha256 === "") {
    warnings.push(
      `consul:downloadMirror ${downloadMirror} is verified only against its own SHA256SUMS. Set consul:downloadSha256 to the checksum that \`${formatCommand("mirror")}\` prints after verifying HashiCorp's signature`,
    );
  }

  const joinsLegacyServers = servers !== undefined && migration !== undefined && migration.servers.length > 0;
  if (joinsLegacyServers && migration.acl === "deny") {
    warnings.push(
      `consul:migration.acl deny: the new servers deny requests without a token. If the legacy cluster allows them, set it to none or allow before you run \`pulumi up\` (${formatDocsPath("operations/migration.md")})`,
    );
  }

  if (agents?.platform === "kubernetes" && parseDuration(agents.reconnectTimeout) < 60) {
    warnings.push(
      `consul:agents.reconnectTimeout ${agents.reconnectTimeout} can remove a restarting agent from the catalog. Set it to at least 1m`,
    );
  }

  const [invertedZone, hours] = /^Etc\/GMT\+([1-9]\d?)$/i.exec(settings.maintenance?.timeZone ?? "") ?? [];
  if (invertedZone !== undefined) {
    warnings.push(
      `consul:maintenance.timeZone ${invertedZone} is ${hours} hours behind UTC, not ahead. Name a city's zone, such as Asia/Shanghai`,
    );
  }

  warnings.push(
    ...collectGateWarnings(settings.gate),
    ...collectProductionWarnings(settings, stack),
    ...collectAppWarnings(settings),
  );
  return [...warnings, ...collectCidrWarnings(settings), ...collectEncryptionWarnings(settings)];
}

/** `imageRegistry` does not apply to these images. */
function collectAddOnImageWarnings(user: MirrorUser, region: string): string[] {
  const { agents } = user.settings;
  if (agents?.platform !== "kubernetes") return [];

  const defaultImages = { cache: defaultCacheImage, controller: defaultControllerImage };

  return (["cache", "controller"] as const)
    .filter((name) => agents[name].enabled && agents[name].image === defaultImages[name])
    .map(
      (name) =>
        `consul:agents.${name}.image ${defaultImages[name]} is on Docker Hub, which is slow or unreachable from ${region}. Copy the image to your own registry with ${formatImageMirrorHint(user)} (${formatDocsPath("operations/mainland-china.md")})`,
    );
}

/** Alerts belong to the stack that manages the servers. */
function collectProductionWarnings({ environment, servers, alerts, monitoring }: Settings, stack = "STACK"): string[] {
  const managesServers = servers?.platform === "ecs" || servers?.platform === "kubernetes";
  if (environment !== "prod" || !managesServers) return [];

  const warnings: string[] = [];
  if (alerts === undefined && !monitoring?.rules) {
    warnings.push(
      servers.platform === "ecs"
        ? `consul:alerts is not set, so this prod stack notifies nobody of a failure. Run \`pulumi config set -s ${stack} --secret --path consul:alerts.webhookUrl\` (${formatDocsPath("operations/alerts.md")})`
        : `consul:monitoring installs no alert rules, so this prod stack notifies nobody of a failure. Enable them (${formatDocsPath("operations/monitoring.md")})`,
    );
  }
  return warnings;
}

function collectCidrWarnings({ servers }: Settings): string[] {
  const warn = (key: string, cidrs: readonly string[] = []) =>
    cidrs
      .filter(isWidePublicCidr)
      .map(
        (cidr) =>
          `consul:servers.${key} ${cidr} admits public addresses that are probably not yours. Use a private range, or /16 or narrower`,
      );

  if (servers?.platform === "kubernetes") return warn("ui.ingress.sourceRanges", servers.ui?.ingress?.sourceRanges);
  if (servers?.platform !== "ecs") return [];

  const { nodes, api } = servers.allowedCidrs;
  return [...warn("allowedCidrs.nodes", nodes), ...warn("allowedCidrs.api", api)];
}

/** Not a validation error: a server that already runs encrypted in such a zone must keep working. */
function collectEncryptionWarnings({ servers }: Settings): string[] {
  if (servers?.platform !== "ecs") return [];

  return servers.nodes.flatMap(({ zone, systemDiskEncrypted }, i) =>
    systemDiskEncrypted && !canEncryptSystemDisk(zone)
      ? `consul:servers.nodes[${i}].zone ${zone} cannot encrypt the system disk of a new instance. Use another zone, or set systemDiskEncrypted: false on this server to store its TLS key and tokens unencrypted (${formatDocsPath("reference/security.md")})`
      : [],
  );
}

/** Whether any pod takes its image from `imageRegistry` rather than from an explicit `image` setting. */
export function pullsFromImageRegistry({ servers, agents, cluster }: Settings): boolean {
  const workloads = [servers, agents].filter((block) => block?.platform === "kubernetes");
  if (workloads.length > 0) return !workloads.every((block) => "image" in block && block.image !== undefined);

  // Without agents, a temporary pod applies the tokens to existing servers.
  return cluster !== undefined && servers?.platform === "existing" && servers.managementToken !== undefined;
}
