import { GossipKeys, keyringPaths, keyringText } from "./gossip";
import { knows, withKnownKeys } from "./known-keys";
import { ConsulFile, ConsulNode, NodeLayout, publicFile, secretFile, stableJson } from "./node";
import { digest, mark, uuid } from "./secrets";
import { merged, Tree } from "./tree";

/** Consul's ports as this program uses them; -1 in the configuration closes what is not listed here. */
export const ports = { rpc: 8300, gossip: 8301, http: 8500, https: 8501, grpc: 8503, dns: 8600 } as const;

interface DatacenterConfig {
  readonly version: string;
  readonly datacenter: string;
  readonly logLevel: string;
  /** Addresses or names, always of all servers. */
  readonly retryJoin: readonly string[];
  readonly telemetryRetention: string;
  readonly extraConfig: Tree;
}

export interface ServerConfig extends DatacenterConfig {
  readonly raftMultiplier: number;
  readonly serverCount: number;
  readonly ui: boolean;
  readonly grpc: boolean;
  /** Servers of a hand-made cluster to join first; see docs/migration.md. */
  readonly joinFirst?: readonly string[];
  /** "use": servers use TLS for RPC and do not demand it. "offer": they take TLS and do not use it. Else they demand it. */
  readonly tls?: "use" | "offer" | undefined;
  /** Where plain HTTP and DNS listen; a server's own loopback unless the platform has a better place. */
  readonly localAddress: string;
}

export interface AgentConfig extends DatacenterConfig {
  readonly leaveOnStop: boolean;
  readonly reconnectTimeout: string;
  readonly registerMember?: boolean;
  readonly recursors?: readonly string[];
  /** Loopback addresses beside the node's own address. */
  readonly listen?: readonly string[];
}

export interface AgentSecrets {
  readonly gossipKeys: GossipKeys;
  readonly agentToken: string;
}

export interface ServerSecrets extends AgentSecrets {
  readonly cert: string;
  readonly key: string;
  readonly managementToken: string;
}

/** A node's name and address, as values or as what its platform expands (`$(HOST_IP)`). */
export interface Identity {
  readonly name: string;
  readonly address: string;
  /** Consul's node id; made up by Consul, and kept with its data, unless given. */
  readonly id?: string;
}

/** An agent that lost its data is the same node again. A server without its raft data must not be: no id for it. */
export function agentNodeId(name: string): string {
  return uuid(digest(name).slice(0, 32));
}

/** With 10 s, DNS gave no answer once the servers had had no leader for that long (test/local/dns.test.ts). */
const maxStale = "24h";

/**
 * How long an agent caches the result of a prepared query. Consul does not refresh these results in the background, so
 * without a limit they never expire. Service lookups are refreshed, and the limit does not apply to them (docs/dns.md).
 */
const preparedQueryMaxAge = "2s";

/** Seconds for which an answer about a service may be kept. */
export const serviceTtl = 5;

function common(config: DatacenterConfig, layout: NodeLayout) {
  return {
    datacenter: config.datacenter,
    primary_datacenter: config.datacenter,
    data_dir: layout.dataDir,
    log_level: config.logLevel,
    retry_join: config.retryJoin,
    // Consul's default of 30 s is what makes a cold start of three machines take half a minute.
    retry_interval: "1s",
    rejoin_after_leave: true,
    disable_remote_exec: true,
    disable_update_check: true,
    enable_script_checks: false,
    enable_local_script_checks: false,
    encrypt_verify_incoming: true,
    encrypt_verify_outgoing: true,
    limits: { http_max_conns_per_client: 400 },
    telemetry: { prometheus_retention_time: config.telemetryRetention, disable_hostname: true },
    dns_config: {
      allow_stale: true,
      max_stale: maxStale,
      node_ttl: "10s",
      service_ttl: { "*": `${serviceTtl}s` },
      only_passing: true,
      // Without this nobody asks again over TCP, and CoreDNS takes some instances for all (test/local/dns-many.test.ts).
      enable_truncate: true,
      // Whoever asks for SRV records did not ask for a node's metadata. A question for TXT records still gets it.
      enable_additional_node_meta_txt: false,
    },
  };
}

// Token persistence stays off: a token set by hand would outlive the configuration and survive a rotation.
const acl = { enabled: true, default_policy: "deny", down_policy: "extend-cache", enable_token_persistence: false };

function command(identity: Identity, layout: NodeLayout, listen: readonly string[] = []): string[] {
  const dirs = [...new Set([layout.configDir, layout.secretDir])];
  return [
    layout.consul,
    "agent",
    ...dirs.map((dir) => `-config-dir=${dir}`),
    `-node=${identity.name}`,
    `-bind=${identity.address}`,
    `-advertise=${identity.address}`,
    `-client=${[identity.address, ...listen].join(" ")}`,
    ...(identity.id === undefined ? [] : [`-node-id=${identity.id}`]),
  ];
}

export function serverNode(
  config: ServerConfig,
  ca: string,
  secrets: ServerSecrets,
  identity: Identity,
  layout: NodeLayout,
): ConsulNode {
  const { gossipKeys, cert, key, managementToken, agentToken } = secrets;
  const tokens = { initial_management: managementToken, agent: agentToken };
  const content = stableJson(withKnownKeys(config.version, merged(serverContent(config, layout), config.extraConfig)));
  const files = [
    publicFile(`${layout.configDir}/consul.json`, "0640", content),
    publicFile(`${layout.configDir}/ca.pem`, "0640", ca),
    ...keyFiles({ encrypt: gossipKeys[0], acl: { tokens } }, gossipKeys, layout),
    secretFile(`${layout.secretDir}/server.pem`, "0640", cert),
    secretFile(`${layout.secretDir}/server-key.pem`, "0640", key),
  ];
  return { name: identity.name, role: "server", address: identity.address, files, command: command(identity, layout) };
}

/** A server's configuration but for what is secret: the same on each server. */
function serverContent(config: ServerConfig, layout: NodeLayout) {
  const { http, https, dns } = ports;
  return {
    ...common({ ...config, retryJoin: [...(config.joinFirst ?? []), ...config.retryJoin] }, layout),
    server: true,
    // Servers that join another cluster wait until its leader takes them in. With this they would elect a leader themselves.
    ...(config.joinFirst?.length ? {} : { bootstrap_expect: config.serverCount }),
    addresses: { http: config.localAddress, dns: config.localAddress },
    ports: { http, https, dns, grpc: -1, grpc_tls: config.grpc ? ports.grpc : -1, serf_wan: -1 },
    // A server that stops keeps its place in raft; a restart must not look like a departure.
    leave_on_terminate: false,
    skip_leave_on_interrupt: true,
    // The default of seven days keeps a dev cluster from starting after a holiday (consul#20110).
    server_rejoin_age_max: "8760h",
    acl,
    auto_encrypt: { allow_tls: true },
    connect: { enabled: true },
    performance: { raft_multiplier: config.raftMultiplier },
    // min_quorum = servers: with less, a server that crashed and came back is a non-voter for 15 s (docs/facts/consul.md).
    autopilot: {
      cleanup_dead_servers: true,
      last_contact_threshold: "200ms",
      max_trailing_logs: 250,
      min_quorum: config.serverCount,
      server_stabilization_time: "10s",
    },
    tls: {
      defaults: {
        ca_file: `${layout.configDir}/ca.pem`,
        cert_file: `${layout.secretDir}/server.pem`,
        key_file: `${layout.secretDir}/server-key.pem`,
        verify_incoming: config.tls === undefined,
        verify_outgoing: config.tls !== "offer",
        tls_min_version: "TLSv1_2",
      },
      internal_rpc: { verify_server_hostname: config.tls !== "offer" },
      // People and probes come with a token, not with a client certificate.
      https: { verify_incoming: false },
      ...(config.grpc ? { grpc: { verify_incoming: false } } : {}),
    },
    ui_config: { enabled: config.ui },
  };
}

export function agentNode(
  config: AgentConfig,
  ca: string,
  secrets: AgentSecrets,
  identity: Identity,
  layout: NodeLayout,
): ConsulNode {
  const { name, address } = identity;
  const { gossipKeys, agentToken } = secrets;
  const all = withKnownKeys(config.version, merged(agentContent(config, layout), config.extraConfig));
  // Consul before 1.15 has no token for all that its files register.
  const oneToken = knows(config.version, "acl.tokens.config_file_service_registration");
  const [content, registered] = oneToken ? [all, {}] : registeredApart(all, agentToken);
  const secretContent = {
    ...registered,
    encrypt: gossipKeys[0],
    node_meta: { trust: trustDigests(ca, secrets) },
    acl: { tokens: { agent: agentToken, ...(oneToken ? { config_file_service_registration: agentToken } : {}) } },
  };
  // The same bytes on each agent.
  const files = [
    publicFile(`${layout.configDir}/consul.json`, "0644", stableJson(content)),
    publicFile(`${layout.configDir}/ca.pem`, "0644", ca),
    ...keyFiles(secretContent, gossipKeys, layout),
  ];
  return { name, role: "agent", address, files, command: command(identity, layout, config.listen) };
}

/** A configuration without its services and checks, and these with a token each. */
function registeredApart(config: Tree, token: string) {
  const { services, check, checks, ...others } = config;
  const withToken = (definition: unknown): unknown =>
    Array.isArray(definition) ? definition.map(withToken) : definition && { token, ...definition };
  return [others, { services: withToken(services), check: withToken(check), checks: withToken(checks) }] as const;
}

function agentContent(config: AgentConfig, layout: NodeLayout) {
  const shared = common(config, layout);
  return {
    ...shared,
    server: false,
    // Asked anew each time, one lookup in twenty failed when the leader was killed. Followed by streams, names had no answer
    // for up to 7 s after one server in ten was stopped: a stream that is cut off at its start begins from nothing.
    dns_config: { ...shared.dns_config, use_cache: true, cache_max_age: preparedQueryMaxAge },
    discovery_max_stale: maxStale,
    use_streaming_backend: false,
    // Once a lookup with `?cached` has ended, its answer is never renewed, for DNS neither (consul#23368, since 1.22.5).
    http_config: { use_cache: false },
    ports: { http: ports.http, https: -1, dns: ports.dns, grpc: -1, grpc_tls: -1 },
    leave_on_terminate: config.leaveOnStop,
    advertise_reconnect_timeout: config.reconnectTimeout,
    // A server that hangs must not hold up an agent, which goes by what it knows of a token meanwhile (docs/security.md).
    acl: { ...acl, down_policy: "async-cache" },
    auto_encrypt: { tls: true },
    tls: {
      defaults: { ca_file: `${layout.configDir}/ca.pem`, verify_outgoing: true, tls_min_version: "TLSv1_2" },
      internal_rpc: { verify_server_hostname: true },
    },
    ...(config.recursors?.length ? { recursors: config.recursors } : {}),
    ...(config.registerMember === false
      ? {}
      : { services: [{ id: "consul-members", name: "consul-members", port: ports.http, tags: ["agent"] }] }),
  };
}

/** The mark "trust" of an agent: eight digits each of the gossip keys, token and authorities that it was started with. */
export function trustDigests(ca: string, secrets: AgentSecrets): string {
  return [secrets.gossipKeys.map(mark).join("+"), mark(secrets.agentToken), mark(ca)].join(".");
}

/** Matches the trust mark of nodes that have just these, as scripts/behind.sh takes it: a pattern for grep -E. */
export function trustPattern(ca: string, secrets?: AgentSecrets): string {
  if (secrets === undefined) return `[^.]*[.][^.]*[.]${mark(ca)}`;
  return trustDigests(ca, secrets).replace(/[.+]/g, "[$&]");
}

/** "encrypt" alone would do for a node without a keyring; the keyring says what else the node understands. */
function keyFiles(content: object, gossipKeys: GossipKeys, layout: NodeLayout): ConsulFile[] {
  return [
    secretFile(`${layout.secretDir}/secrets.json`, "0640", stableJson(content)),
    secretFile(keyringPaths(layout).given, "0640", keyringText(gossipKeys)),
  ];
}
