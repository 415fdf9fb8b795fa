import type * as pulumi from "@pulumi/pulumi";
import { z } from "zod";
import { officialSources, recommendedVersion } from "../lib/consul/versions/releases";
import { agents, machines } from "./blocks/agents";
import { alerts } from "./blocks/alerts";
import { apps, springDiscovery } from "./blocks/apps";
import { backups } from "./blocks/backups";
import { cluster, dns } from "./blocks/cluster";
import { contents, contentsAllowDeletions, contentsSecrets, secretKeys } from "./blocks/contents";
import { certificates, gossip, tokens } from "./blocks/credentials";
import { JsonSchema } from "./json-schema";
import { imageRegistry, registryCredentials, secretName } from "./blocks/kubernetes-values";
import { logins } from "./blocks/logins";
import { maintenance } from "./blocks/maintenance";
import { migration } from "./blocks/migration";
import { monitoring } from "./blocks/monitoring";
import { peers } from "./blocks/peers";
import { gate, servers } from "./blocks/servers";
import { consulVersion, dnsLabel, duration, flag, integer, list, oneOf, text } from "./blocks/values";

/** The schema of all settings. Rules that span several blocks are in rules.ts, and settings that only some stacks require in required.ts. */
export const schema = z.strictObject({
  environment: oneOf("prod", "staging", "dev", "local").describe(
    "Deployment environment. `prod` protects ECS instances, disks and the CA key from deletion and replacement, and requests more CPU for agents and caches.",
  ),
  datacenter: dnsLabel.default("dc1").describe("Name of the Consul datacenter."),
  version: consulVersion
    .default(recommendedVersion)
    .meta({ default: undefined })
    .describe(
      "Required, except for local servers. Consul version to run on servers and agents. See docs/reference/settings.md#choose-a-consul-version.",
    ),
  downloadMirror: text(
    "an HTTP(S) base URL that serves <version>/consul_<version>_linux_<arch>.zip",
    // The URL is written into a systemd unit, so it must not contain credentials or systemd or shell metacharacters.
    /^https?:\/\/[\w.:~+-]+(\/[\w.~+-]+)*\/?$/,
  )
    .default(officialSources.downloadMirror)
    .describe(
      "Base URL from which ECS servers download Consul. It must serve <version>/consul_<version>_linux_<arch>.zip and its SHA256SUMS file.",
    ),
  downloadSha256: text(
    "the SHA-256 checksum of the zip file (64 lowercase hex digits), or empty to use the mirror's SHA256SUMS",
    /^([0-9a-f]{64})?$/,
  )
    .default("")
    .describe("SHA-256 checksum of the Consul zip file, in hex. If empty, the mirror's SHA256SUMS file is used."),
  imageRegistry: imageRegistry
    .default(officialSources.imageRegistry)
    .describe(
      "Registry and namespace of the Consul image. Pods pull <imageRegistry>/consul:<version>. The default is on Docker Hub.",
    ),
  imageDigest: text("an image digest (sha256:<64 hex digits>) for this version, or empty", /^(sha256:[0-9a-f]{64})?$/)
    .default("")
    .describe("Digest that pins the Consul image (sha256:...). If empty, the image is pulled by tag."),
  imagePullSecrets: list(secretName("a Secret name"), "a list of Secret names")
    .default([])
    .describe("Names of existing Secrets in `cluster.namespace` used to pull the image."),
  registryCredentials: registryCredentials
    .optional()
    .describe(
      "Login for a private registry. The stack creates a pull secret from it, which all its pods use. See docs/operations/mainland-china.md.",
    ),
  logLevel: oneOf("trace", "debug", "info", "warn", "error")
    .default("info")
    .describe("Log level of servers and agents."),
  raftMultiplier: integer(1, 10)
    .default(1)
    .describe("Scales Raft timeouts on the servers. 1 gives the fastest failover and needs fast hosts."),
  telemetryRetention: duration("a duration such as 360s, at least twice the scrape interval")
    .default("360s")
    .describe("How long Consul retains metrics for Prometheus. Use at least twice the scrape interval."),
  gossip: gossip.prefault({}).describe("Gossip encryption keys."),
  certificates: certificates.prefault({}).describe("The CA and the server TLS certificates."),
  tokens: tokens.prefault({}).describe("ACL tokens of the Consul nodes that this stack manages."),
  gate: gate
    .prefault({})
    .describe(
      "The quorum gate: health checks that run before a server is changed and at the end of `pulumi up`. See docs/reference/architecture.md.",
    ),
  migration: migration
    .optional()
    .describe("Set only while migrating an existing cluster to this stack. See docs/operations/migration.md."),
  cluster: cluster
    .optional()
    .describe("The Kubernetes cluster that hosts agents, server pods and application Secrets."),
  servers: servers.optional().describe("The Consul servers: ECS instances, pods, existing servers or local processes."),
  serversStack: text("a fully qualified stack name (organization/project/stack)", /^[^\s/]+\/[^\s/]+\/[^\s/]+$/)
    .optional()
    .describe("The stack that manages the servers, as organization/project/stack. Conflicts with `servers`."),
  exportSecrets: flag
    .default(false)
    .describe("Exports the keys and tokens to every stack that references this one. See docs/reference/outputs.md."),
  agents: agents.optional().describe("The Consul client agents. They run on Kubernetes by default."),
  machines: machines
    .optional()
    .describe(
      "Agents on VMs outside the Kubernetes cluster. If omitted, no user data is generated for them. See docs/operations/vm-agents.md.",
    ),
  dns: dns.optional().describe("Resolution of .consul names from pods. See docs/operations/dns.md."),
  apps: apps
    .optional()
    .describe(
      "Applications and their ACL permissions. When you remove the last one, keep an empty list so that its token is revoked. See docs/operations/applications.md.",
    ),
  springDiscovery: springDiscovery.describe(
    "Required if the stack has an application or a login. Adds variables to the applications' environment that override Spring Cloud Consul's registration and lookup settings. `heartbeat` needs Spring Cloud Consul 4.0 or later, and `http-check` needs 2.2 or later. `none` adds no variables. See docs/reference/spring.md.",
  ),
  logins: logins
    .optional()
    .describe(
      "Applications that obtain ACL tokens through the Kubernetes auth method. When you remove the last one, keep an empty `logins.namespaces` list. See docs/operations/tokens.md.",
    ),
  backups: backups
    .optional()
    .describe(
      "Scheduled Consul snapshots. ECS servers take them by default. Server pods take them only if this is set, which `prod` requires. See docs/operations/snapshots.md.",
    ),
  peers: peers
    .optional()
    .describe(
      "Other Consul clusters to peer with, and the services to export to them. See docs/operations/peering.md.",
    ),
  alerts: alerts
    .optional()
    .describe("Alerts that ECS servers send to a webhook. If omitted, none are sent. See docs/operations/alerts.md."),
  monitoring: monitoring
    .optional()
    .describe(
      "Prometheus and Grafana integration. If omitted, nothing is installed. See docs/operations/monitoring.md.",
    ),
  contents: contents
    .optional()
    .describe(
      "Folder of KV keys, config entries, prepared queries and external services to sync to Consul. See docs/operations/contents.md.",
    ),
  secretKeys: secretKeys
    .optional()
    .describe("KV keys with secret values, synced in addition to `contents`. Stored encrypted in the stack file."),
  contentsSecrets: contentsSecrets
    .optional()
    .describe("Secrets that files in contents folders reference as `${pulumi-secret:NAME}`."),
  contentsAllowDeletions: contentsAllowDeletions
    .optional()
    .describe("Allows an update to delete up to this many items, even if they are most of a contents folder."),
  maintenance: maintenance
    .optional()
    .describe(
      "Maintenance window in which the scheduled pipeline may run `pulumi up`. If omitted, it never does. See docs/operations/maintenance.md.",
    ),
});

/** The schema's output: every block is valid on its own, and defaults are applied. */
export type ParsedSettings = z.output<typeof schema>;

/** Converting the schema is slow, and a command can need it several times. */
let convertedSchema: JsonSchema | undefined;

/** The settings as JSON Schema, without the `consul:` prefix. Cross-field rules are not included. Do not modify it. */
export function jsonSchema(): JsonSchema {
  return (convertedSchema ??= z.toJSONSchema(schema, { io: "input", target: "draft-7" }));
}

/** The last path segment of each setting that accepts a Pulumi output (stacks/component/with-outputs.ts). */
export type OutputSettingKey =
  | ("vpcId" | "vswitchId" | "imageId" | "image" | "ackClusterId" | "nodeSecurityGroupId" | "kubeconfig")
  | ("gossipKey" | "otherGossipKey" | "caCertificate" | "agentToken" | "managementToken" | "password" | "caKey")
  | ("webhookUrl" | "signingSecret" | "heartbeatUrl" | "proxyUrl" | "apiServer");

/**
 * Makes `T` deeply read-only.
 * @typeParam Input replaces `string` in the settings that accept a Pulumi output
 */
type DeepReadonly<T, Input> = T extends (infer U)[]
  ? readonly DeepReadonly<U, Input>[]
  : T extends object
    ? {
        readonly [K in keyof T]: K extends OutputSettingKey ? Exclude<T[K], string> | Input : DeepReadonly<T[K], Input>;
      }
    : T;

type ValidatedSettings = Omit<ParsedSettings, "dns"> & {
  dns: z.output<typeof dns>;
  protect: boolean;
  region: string | undefined;
};

/** Validated settings with defaults applied. */
export type Settings = Omit<DeepReadonly<ValidatedSettings, pulumi.Input<string>>, "secretKeys" | "contentsSecrets"> & {
  readonly contentsSecrets?: Readonly<Record<string, pulumi.Input<string>>> | undefined;
  readonly secretKeys?: Readonly<Record<string, pulumi.Input<string>>> | undefined;
};

/** Settings read from a stack file, which cannot contain Pulumi outputs. The object is frozen. */
export type PlainSettings = DeepReadonly<ValidatedSettings, string>;

export type ServersSettings = NonNullable<Settings["servers"]>;
export type EcsServersSettings = Extract<ServersSettings, { platform: "ecs" }>;
export type KubernetesServersSettings = Extract<ServersSettings, { platform: "kubernetes" }>;
export type ExistingServersSettings = Extract<ServersSettings, { platform: "existing" }>;
export type AgentsSettings = NonNullable<Settings["agents"]>;
export type KubernetesAgentsSettings = Extract<AgentsSettings, { platform: "kubernetes" }>;
export type ClusterSettings = NonNullable<Settings["cluster"]>;
export type DnsSettings = Settings["dns"];
export type BackupsSettings = NonNullable<Settings["backups"]>;
export type MaintenanceSettings = NonNullable<Settings["maintenance"]>;
