import type * as pulumi from "@pulumi/pulumi";
import { z } from "zod";
import { makers, pinnedVersion } from "../consul/releases";
import { agents, machines } from "./agents";
import { apps } from "./apps";
import { backups } from "./backups";
import { cluster, dns } from "./cluster";
import { contents, contentsAllowDeletions, contentsSecrets, secretKeys } from "./contents";
import { Json } from "./json-schema";
import { logins } from "./logins";
import { maintenance } from "./maintenance";
import { monitoring } from "./monitoring";
import { gate, migration, servers } from "./servers";
import { certificates, gossip, tokens } from "./trust";
import { consulVersion, duration, imageRegistry, label, list, oneOf, secretName, text, whole } from "./values";

/** Every setting. rules.ts has the rules between blocks. */
export const schema = z.strictObject({
  environment: oneOf("prod", "staging", "dev", "local").describe(
    "what the stack is for; `prod` protects machines, disks and the CA key",
  ),
  datacenter: label.default("dc1").describe("name of the Consul datacenter"),
  version: consulVersion
    .default(pinnedVersion)
    .describe("version of Consul on servers and agents: docs/settings.md#which-version"),
  downloadMirror: text(
    "a URL below which <version>/consul_<version>_linux_<arch>.zip is found",
    // The URL stands in a systemd unit: no character that a unit or a shell interprets, and no credentials.
    /^https?:\/\/[\w.:~+-]+(\/[\w.~+-]+)*\/?$/,
  )
    .default(makers.downloadMirror)
    .describe(
      "URL from which servers on ECS fetch Consul; <version>/consul_<version>_linux_<arch>.zip and its SHA256SUMS are below it",
    ),
  downloadSha256: text(
    "the SHA-256 of the zip in hex, or nothing: then SHA256SUMS of the mirror is used",
    /^([0-9a-f]{64})?$/,
  )
    .default("")
    .describe("SHA-256 of the zip in hex; empty means that the mirror's SHA256SUMS decides"),
  imageRegistry: imageRegistry
    .default(makers.imageRegistry)
    .describe(
      "registry and namespace where pods get their image, <imageRegistry>/consul:<version>; the default is on Docker Hub",
    ),
  imageDigest: text(
    "the digest of the image at this version, sha256:<64 hex digits>, or nothing",
    /^(sha256:[0-9a-f]{64})?$/,
  )
    .default("")
    .describe("digest of that image, sha256:...; empty means that the registry's tag decides"),
  imagePullSecrets: list(secretName("the name of a Secret"), "a list of names of Secrets")
    .default([])
    .describe("Secrets in `cluster.namespace` by which nodes pull the image"),
  logLevel: oneOf("trace", "debug", "info", "warn", "error")
    .default("info")
    .describe("how much servers and agents log"),
  raftMultiplier: whole(1, 10)
    .default(1)
    .describe("raft's timing at the servers, from 1 (fast machines, quick failover) to 10"),
  telemetryRetention: duration("a duration such as 360s, at least twice the scrape interval")
    .default("360s")
    .describe("how long metrics are kept for Prometheus; at least twice its scrape interval"),
  gossip: gossip.prefault({}).describe("the keys of gossip"),
  certificates: certificates.prefault({}).describe("the authority, and the servers' certificates"),
  tokens: tokens.prefault({}).describe("tokens of this program's own nodes"),
  gate: gate
    .prefault({})
    .describe("what is asked before servers are changed, and when `up` ends: docs/how-it-works.md"),
  migration: migration.optional().describe("only while a hand-made cluster is moved here: docs/migration.md"),
  cluster: cluster
    .optional()
    .describe("the Kubernetes cluster for agents, for servers as pods, and for the Secrets of applications"),
  servers: servers.optional().describe("the servers: machines, pods or processes"),
  serversStack: text("a stack, organization/project/stack", /^[^\s/]+\/[^\s/]+\/[^\s/]+$/)
    .optional()
    .describe("another stack that has the servers, organization/project/stack, instead of `servers`"),
  agents: agents.optional().describe("the agents; `{}` is enough in Kubernetes"),
  machines: machines
    .optional()
    .describe(
      "agents on machines that are no nodes of the cluster: docs/machines.md. Without the block there is no user data for them",
    ),
  dns: dns.optional().describe("names below .consul in pods: docs/dns.md"),
  apps: apps
    .optional()
    .describe(
      "applications and what each may do: docs/applications.md. Keep an empty list where there were applications",
    ),
  logins: logins
    .optional()
    .describe(
      "applications that get tokens by themselves: docs/applications.md. Keep an empty list where there were some",
    ),
  backups: backups
    .optional()
    .describe("snapshots of the cluster's state: docs/restore.md. Without the block there are none"),
  monitoring: monitoring
    .optional()
    .describe("what Prometheus and Grafana get: docs/monitoring.md. Without the block nothing is installed"),
  contents: contents
    .optional()
    .describe("folder of what is in Consul: keys, configuration entries, queries, external services: docs/contents.md"),
  secretKeys: secretKeys
    .optional()
    .describe("keys whose values are secret, beside those of `contents`; encrypted in the stack's file"),
  contentsSecrets: contentsSecrets
    .optional()
    .describe("secrets that files in contents folders refer to as `${pulumi-secret:NAME}`"),
  contentsAllowDeletions: contentsAllowDeletions
    .optional()
    .describe("allows an update to delete up to this many items even if they are most of a contents folder"),
  maintenance: maintenance
    .optional()
    .describe("when the scheduled pipeline may run `pulumi up`: docs/how-it-works.md. Without the block it never does"),
});
/** Settings that are right each by itself, with every default filled in. */
export type Blocks = z.output<typeof schema>;

/** Every setting as JSON Schema, the keys without `consul:` in front. Rules between settings are not in it. */
export function jsonSchema(): Json {
  return z.toJSONSchema(schema, { io: "input", target: "draft-7" });
}

/** Settings that may come from another resource of the same program, by their last key (library/with-outputs.ts). */
export type FromResources =
  | ("vpcId" | "vswitchId" | "imageId" | "image" | "ackClusterId" | "nodeSecurityGroupId" | "kubeconfig")
  | ("gossipKey" | "otherGossipKey" | "caCertificate" | "agentToken" | "managementToken");

/** Read-only to any depth. @typeParam Id what stands for the text of a setting that may come from another resource */
type Deep<T, Id> = T extends (infer U)[]
  ? readonly Deep<U, Id>[]
  : T extends object
    ? { readonly [K in keyof T]: K extends FromResources ? Exclude<T[K], string> | Id : Deep<T[K], Id> }
    : T;

type Checked = Omit<Blocks, "dns"> & { dns: z.output<typeof dns>; protect: boolean; region: string | undefined };

/** Settings that were checked, with every default filled in. */
export type Settings = Omit<Deep<Checked, pulumi.Input<string>>, "secretKeys" | "contentsSecrets"> & {
  readonly contentsSecrets?: Readonly<Record<string, pulumi.Input<string>>> | undefined;
  readonly secretKeys?: Readonly<Record<string, pulumi.Input<string>>> | undefined;
};
/** Settings of a stack file, which has no outputs of other resources. Frozen. */
export type PlainSettings = Deep<Checked, string>;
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
export type MonitoringSettings = NonNullable<Settings["monitoring"]>;
