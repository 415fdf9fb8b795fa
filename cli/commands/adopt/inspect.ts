import { z } from "zod";
import { isNewer } from "../../../lib/consul/releases";
import { ApiEndpoint, ApiResponse, sendRequest } from "./http-client";

// `adopt --json` prints the interfaces below, so their field names are part of the public API. All names come from the
// inspected cluster and can contain any characters.

export interface Member {
  readonly name: string;
  readonly address: string;
  readonly server: boolean;
  readonly alive: boolean;
  /** The version without an edition suffix, such as 1.14.11. */
  readonly version: string;
  readonly enterprise: boolean;
  /** Whether a server advertises TLS. Always false for client agents, which do not advertise it. */
  readonly tls: boolean;
}

/** The configuration of the queried server. */
export interface ServerConfig {
  /** Whether gossip encryption is enabled. */
  readonly encrypted: boolean;
  readonly verifyIncoming: boolean;
  readonly autoEncrypt: boolean;
  readonly verifyServerHostname: boolean;
  readonly defaultPolicy: string;
}

/** Something that could not be inspected, and why. */
interface InspectionGap {
  readonly what: string;
  readonly why: string;
}

/** An existing Consul cluster, as seen through its HTTP API. */
export interface Cluster {
  readonly address: string;
  readonly leader: string;
  readonly datacenter: string | undefined;
  readonly datacenters: readonly string[];
  readonly members: readonly Member[];
  /** Whether ACLs are enabled. Undefined if unknown. */
  readonly acls: boolean | undefined;
  readonly config: ServerConfig | undefined;
  /** Addresses of the Raft peers, which Consul reports without a token. */
  readonly servers: readonly string[];
  /** The Raft protocol versions in use. */
  readonly raftProtocols: readonly string[];
  readonly services: readonly string[];
  /** Services that can be registered without a token. Undefined if unknown. */
  readonly open: readonly string[] | undefined;
  readonly policies: readonly string[];
  readonly unseen: readonly InspectionGap[];
}

const stringMap = z.record(z.string(), z.string());
const stringList = z.array(z.string());
const membersSchema = z.array(
  z.object({ Name: z.string(), Addr: z.string(), Status: z.number(), Tags: stringMap.catch({}) }),
);
const rpcTlsSchema = z.object({ VerifyIncoming: z.boolean(), VerifyServerHostname: z.boolean() });
const agentSelfSchema = z.object({
  Config: z.object({ Datacenter: z.string(), Server: z.boolean() }),
  DebugConfig: z
    .object({
      AutoEncryptAllowTLS: z.boolean().catch(false),
      ACLResolverSettings: z.object({ ACLDefaultPolicy: z.string() }).optional().catch(undefined),
      ACLDefaultPolicy: z.string().optional().catch(undefined),
      // Consul 1.12 and later. Earlier versions have the Verify* fields directly in DebugConfig.
      TLS: z.object({ InternalRPC: rpcTlsSchema }).optional().catch(undefined),
      VerifyIncoming: z.boolean().catch(false),
      VerifyIncomingRPC: z.boolean().catch(false),
      VerifyServerHostname: z.boolean().catch(false),
    })
    .optional(),
  Stats: z.object({ serf_lan: stringMap }).optional().catch(undefined),
});
const servicesSchema = z.record(z.string(), z.unknown());
const raftConfigSchema = z.object({ Servers: z.array(z.object({ ProtocolVersion: z.string().catch("") })) });
const policiesSchema = z.array(z.object({ Name: z.string() }));
const authorizationsSchema = z.array(z.object({ Segment: z.string(), Allow: z.boolean() }));

/** Consul's limit on the number of checks in one authorization request. */
const maxAuthorizationBatch = 64;

const serfStatusAlive = 1;

const tokenHint = "the token is missing or lacks permissions (--token-file)";

/** Reads API endpoints, and records a gap instead of throwing if one is unavailable. */
class ApiReader {
  readonly gaps: InspectionGap[] = [];

  constructor(private readonly endpoint: ApiEndpoint) {}

  /** @param looksFiltered detects results that ACLs filtered without Consul reporting it */
  async read<T>(
    what: string,
    path: string,
    schema: z.ZodType<T>,
    looksFiltered: (data: T) => boolean = () => false,
  ): Promise<T | undefined> {
    try {
      const response = await sendRequest(this.endpoint, path);
      if (response.status !== 200) throw new Error(describeHttpError(response));

      const { data } = schema.safeParse(tryParseJson(response.text));
      if (data === undefined) throw new Error("unexpected response format");

      if (response.filtered || looksFiltered(data)) {
        this.gaps.push({ what, why: `results may be incomplete: ${tokenHint}` });
      }
      return data;
    } catch (error) {
      this.gaps.push({ what, why: (error as Error).message });
      return undefined;
    }
  }
}

/**
 * Inspects an existing cluster. Read-only.
 * @throws if the endpoint is unreachable or is not Consul's HTTP API
 */
export async function inspectCluster(endpoint: ApiEndpoint): Promise<Cluster> {
  const leader = await fetchLeader(endpoint);
  const api = new ApiReader(endpoint);

  // Consul does not report ACL filtering before 1.11, and never for service names. An unfiltered result always includes
  // the servers and their "consul" service.
  const [self, members = [], datacenters = [], catalog = {}, raft, peers = [], acls] = await Promise.all([
    api.read("server configuration", "agent/self", agentSelfSchema),
    api.read("members and their versions", "agent/members", membersSchema, (list) => list.length === 0),
    api.read("other datacenters", "catalog/datacenters", stringList),
    api.read("services", "catalog/services", servicesSchema, (byName) => !("consul" in byName)),
    api.read("Raft protocol version", "operator/raft/configuration", raftConfigSchema),
    api.read("server addresses", "status/peers", stringList),
    detectAcls(endpoint),
  ]);

  const services = Object.keys(catalog)
    .filter((name) => name !== "consul")
    .sort();
  const anonymousServices = acls === false ? services : await findAnonymouslyWritableServices(endpoint, services);
  if (anonymousServices === undefined) {
    api.gaps.push({ what: "services that need no token", why: "Consul's ACL authorization endpoint is unavailable" });
  }
  if (self && !self.Config.Server) {
    api.gaps.push({
      what: "server configuration",
      why: "the address belongs to a client agent: use a server's address",
    });
  }

  const policies = acls === true ? await api.read("ACL policies", "acl/policies", policiesSchema) : [];
  const firstServer = members.find(({ Tags }) => Tags.role === "consul");
  const onlyDatacenter = datacenters.length === 1 ? datacenters[0] : undefined;

  return {
    address: endpoint.url,
    leader,
    datacenters,
    members: members.map(toMember),
    acls,
    services,
    open: anonymousServices,
    unseen: api.gaps,
    datacenter: self?.Config.Datacenter ?? firstServer?.Tags.dc ?? onlyDatacenter,
    config: self?.Config.Server ? toServerConfig(self) : undefined,
    servers: peers.map((peer) => peer.replace(/:\d+$/, "")).sort(),
    raftProtocols: [...new Set(raft?.Servers.map(({ ProtocolVersion }) => ProtocolVersion))],
    policies: (policies ?? []).map(({ Name }) => Name),
  };
}

/** This request needs no token, so it also verifies that the endpoint is Consul. */
async function fetchLeader(endpoint: ApiEndpoint): Promise<string> {
  const response = await sendRequest(endpoint, "status/leader").catch((error: unknown) => {
    throw new Error(`${endpoint.url}: ${(error as Error).message}`, { cause: error });
  });

  const leader = tryParseJson(response.text);
  if (response.status !== 200 || typeof leader !== "string") {
    throw new Error(
      `${endpoint.url}: unexpected response (HTTP ${response.status}): check that this is Consul's HTTP API address`,
    );
  }
  return leader;
}

/** Whether ACLs are enabled, which Consul reveals without a token. Undefined if the response is inconclusive. */
async function detectAcls(endpoint: ApiEndpoint): Promise<boolean | undefined> {
  const response = await sendRequest(endpoint, "acl/token/self").catch(() => undefined);
  if (response?.status === 401 && /ACL support disabled/i.test(response.text)) return false;
  if (response?.status === 200 || response?.status === 403) return true;
  return undefined;
}

/** Checks which services the anonymous token may register, without registering any. Undefined if the check fails. */
async function findAnonymouslyWritableServices(
  endpoint: ApiEndpoint,
  services: readonly string[],
): Promise<string[] | undefined> {
  const writable: string[] = [];
  for (let start = 0; start < services.length; start += maxAuthorizationBatch) {
    const checks = services
      .slice(start, start + maxAuthorizationBatch)
      .map((name) => ({ Resource: "service", Segment: name, Access: "write" }));
    const anonymousRequest = { body: JSON.stringify(checks), token: "" };

    const response = await sendRequest(endpoint, "internal/acl/authorize", anonymousRequest).catch(() => undefined);
    if (response?.status !== 200) return undefined;

    const { data } = authorizationsSchema.safeParse(tryParseJson(response.text));
    if (data === undefined) return undefined;
    writable.push(...data.filter(({ Allow }) => Allow).map(({ Segment }) => Segment));
  }
  return writable;
}

function describeHttpError({ status, text }: ApiResponse): string {
  if (status === 403) return `403 permission denied: ${tokenHint}`;
  return `${status} ${text.trim().slice(0, 200)}`.trim();
}

function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
}

function toMember({ Name, Addr, Status, Tags }: z.output<typeof membersSchema>[number]): Member {
  const [build = ""] = (Tags.build ?? "").split(":");
  const isServer = Tags.role === "consul";
  return {
    name: Name,
    address: Addr,
    server: isServer,
    version: /^\d+\.\d+\.\d+/.exec(build)?.[0] ?? "",
    alive: Status === serfStatusAlive,
    enterprise: build.includes("+ent"),
    tls: isServer && Tags.use_tls !== undefined,
  };
}

function toServerConfig({ DebugConfig: config, Stats }: z.output<typeof agentSelfSchema>): ServerConfig | undefined {
  if (!config || !Stats) return undefined;

  const { TLS, VerifyIncoming, VerifyIncomingRPC, VerifyServerHostname } = config;
  const rpcTls = TLS?.InternalRPC ?? { VerifyIncoming: VerifyIncoming || VerifyIncomingRPC, VerifyServerHostname };
  return {
    encrypted: Stats.serf_lan.encrypted === "true",
    verifyIncoming: rpcTls.VerifyIncoming,
    verifyServerHostname: rpcTls.VerifyServerHostname,
    autoEncrypt: config.AutoEncryptAllowTLS,
    defaultPolicy: config.ACLResolverSettings?.ACLDefaultPolicy ?? config.ACLDefaultPolicy ?? "",
  };
}

/** Returns the oldest Consul version among the live servers, or undefined if no version is known. */
export function findOldestServerVersion({ members }: Pick<Cluster, "members">): string | undefined {
  let oldest: string | undefined;
  for (const { server, alive, version } of members) {
    if (!server || !alive || version === "") continue;
    if (oldest === undefined || isNewer(oldest, version)) oldest = version;
  }
  return oldest;
}
