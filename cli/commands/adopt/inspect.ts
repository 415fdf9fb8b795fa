import { z } from "zod";
import { isRunningStatus, memberStatus } from "../../../lib/consul/members";
import { isNewer } from "../../../lib/consul/versions/releases";
import type { Progress } from "../../tools/progress";
import { ApiReader, fetchJson, nullableList, tryParseJson } from "./api-reader";
import { Cluster, findOldestServerVersion, listServerConfigs, Member, NodeConfig, topics } from "./cluster";
import { ApiEndpoint, describeEndpoint, sendRequest } from "../../http-api/http-client";
import { detectAcls, inspectAcls } from "./inspect-acls";
import { AgentApi, inspectAgents } from "./inspect-agents";
import { findRejectedKeys, inspectRegistrations, inspectSessions } from "./inspect-catalog";
import { inspectCertificates, Peer } from "./inspect-certificates";
import { nodeConfigSchema } from "./node-config";

const stringList = z.array(z.string());
const membersSchema = z.array(
  z.object({
    Name: z.string(),
    Addr: z.string(),
    Port: z.number(),
    Status: z.number(),
    Tags: z.record(z.string(), z.string()).catch({}),
  }),
);
const servicesSchema = z.record(z.string(), z.unknown());
const raftConfigSchema = z.object({ Servers: z.array(z.object({ ProtocolVersion: z.string().catch("") })) });
const namesSchema = nullableList(z.object({ Name: z.string() }));
const caConfigSchema = z.object({ Provider: z.string() });

const keyCounts = z.record(z.string(), z.number());
const keyringsSchema = z.array(z.object({ WAN: z.boolean(), Keys: keyCounts, PrimaryKeys: keyCounts.nullish() }));

/**
 * Inspects an existing cluster. Read-only.
 * @throws if the endpoint is unreachable or is not Consul's HTTP API
 */
export async function inspectCluster(
  endpoint: ApiEndpoint,
  agentApi: AgentApi | undefined,
  progress: Progress,
): Promise<Cluster> {
  const leader = await fetchLeader(endpoint);
  const api = new ApiReader(endpoint);

  // Consul does not report ACL filtering before 1.11, and never for service names. An unfiltered result always includes
  // the servers and their "consul" service.
  const [self, allMembers = [], datacenters = [], catalog = {}, raft, peerList = [], acls] = await Promise.all([
    api.read("server configuration", "agent/self", nodeConfigSchema),
    api.read(topics.members, "agent/members", membersSchema, (list) => list.length === 0),
    api.read("other datacenters", "catalog/datacenters", stringList),
    api.read(topics.services, "catalog/services", servicesSchema, (byName) => !("consul" in byName)),
    api.read("Raft protocol version", "operator/raft/configuration", raftConfigSchema),
    api.read("server addresses", "status/peers", stringList),
    detectAcls(endpoint),
  ]);

  // A member that has left stays in the list for days.
  const members = allMembers.filter(({ Status }) => Status !== memberStatus.left).map(toMember);
  const peers = peerList.map(toPeer);
  const services = Object.keys(catalog)
    .filter((name) => name !== "consul")
    .sort();

  const agents = await inspectAgents(api, { members, acls, self, agentApi }, progress);
  const [config] = listServerConfigs({ agents, config: self?.server ? self : undefined });
  if (self && !config) {
    api.addGap("server configuration", "the address belongs to a client agent: use a server's address");
  }

  const [aclReport, registrations, sessions, certificates, gossipKeys, connectCaProvider, peerings, tenants] =
    await Promise.all([
      inspectAcls(api, acls, services),
      inspectRegistrations(api, members, progress),
      inspectSessions(api),
      inspectCertificates(api, peers, { members, agents, config }),
      countGossipKeys(api, config),
      readConnectCaProvider(api, config),
      listPeerings(api, members),
      listTenants(api, members),
    ]);
  const rejectedKeys = await findRejectedKeys(api);

  const firstServer = allMembers.find(({ Tags }) => Tags.role === "consul");
  const onlyDatacenter = datacenters.length === 1 ? datacenters[0] : undefined;

  return {
    address: describeEndpoint(endpoint),
    leader,
    datacenter: self?.datacenter ?? firstServer?.Tags.dc ?? onlyDatacenter,
    datacenters,
    members,
    acls,
    config,
    servers: peers.map(({ address }) => address).sort(),
    rpcPorts: [...new Set(peers.map(({ port }) => port))],
    raftProtocols: [...new Set(raft?.Servers.map(({ ProtocolVersion }) => ProtocolVersion))],
    services,
    ...aclReport,
    ...registrations,
    agents,
    certificates,
    gossipKeys,
    connectCaProvider,
    peerings,
    tenants,
    sessions,
    rejectedKeys,
    unseen: api.gaps.sort((a, b) => a.what.localeCompare(b.what, "en")),
  };
}

/** This request needs no token, so it also verifies that the endpoint is Consul. */
async function fetchLeader(endpoint: ApiEndpoint): Promise<string> {
  const address = describeEndpoint(endpoint);
  const response = await sendRequest(endpoint, "status/leader").catch((error: unknown) => {
    throw new Error(`${address}: ${(error as Error).message}`, { cause: error });
  });

  const leader = tryParseJson(response.text);
  if (response.status === 200 && typeof leader === "string") return leader;

  let hint = "check that this is Consul's HTTP API address";
  if (response.status === 401) hint = "set CONSUL_HTTP_AUTH to USER:PASSWORD";
  if (response.text.includes("HTTP request to an HTTPS server")) hint = "use https://";
  throw new Error(`${address}: unexpected response (HTTP ${response.status}): ${hint}`);
}

function toMember({ Name, Addr, Port, Status, Tags }: z.output<typeof membersSchema>[number]): Member {
  const [build = ""] = (Tags.build ?? "").split(":");
  const isServer = Tags.role === "consul";
  return {
    name: Name,
    address: Addr,
    server: isServer,
    version: /^\d+\.\d+\.\d+/.exec(build)?.[0] ?? "",
    // A leaving server blocks a takeover, because it may be about to give up its vote.
    alive: isServer ? Status === memberStatus.alive : isRunningStatus(Status),
    enterprise: build.includes("+ent"),
    tls: isServer && Tags.use_tls !== undefined,
    gossipPort: Port,
  };
}

function toPeer(hostAndPort: string): Peer {
  const separator = hostAndPort.lastIndexOf(":");
  return { address: hostAndPort.slice(0, separator), port: Number(hostAndPort.slice(separator + 1)) };
}

/** The response holds the keys themselves. Only their number is kept. */
async function countGossipKeys(api: ApiReader, config: NodeConfig | undefined): Promise<Cluster["gossipKeys"]> {
  if (config?.encrypted !== true) return undefined;

  const keyrings = await api.read("gossip keyring", "operator/keyring?local-only=true", keyringsSchema);
  const lan = keyrings?.find(({ WAN }) => !WAN);
  if (lan === undefined) return undefined;

  const installed = Object.keys(lan.Keys).length;
  if (installed > 1 && !lan.PrimaryKeys) {
    api.addGap("gossip keyring", "this Consul version does not report primary keys");
  }
  return { installed, primary: lan.PrimaryKeys ? Object.keys(lan.PrimaryKeys).length : 1 };
}

/** The configuration files set only the initial provider. It can be changed through the API. */
async function readConnectCaProvider(api: ApiReader, config: NodeConfig | undefined): Promise<string | undefined> {
  if (config?.connect !== true) return undefined;

  const current = await api.read("Connect CA provider", "connect/ca/configuration", caConfigSchema);
  return current?.Provider ?? (config.connectCaProvider || undefined);
}

async function listPeerings(api: ApiReader, members: readonly Member[]): Promise<string[]> {
  const version = findOldestServerVersion({ members });
  if (version !== undefined && isNewer("1.13.0", version)) return [];

  try {
    return (await fetchJson(api.endpoint, "peerings", namesSchema)).data.map(({ Name }) => Name);
  } catch (error) {
    const { message } = error as Error;
    if (!message.includes("peering must be enabled")) api.addGap("cluster peerings", message);
    return [];
  }
}

async function listTenants(api: ApiReader, members: readonly Member[]): Promise<string[]> {
  if (!members.some(({ enterprise }) => enterprise)) return [];

  const tenants: string[] = [];
  for (const kind of ["namespace", "partition"]) {
    const list = (await api.read(`Enterprise ${kind}s`, `${kind}s`, namesSchema)) ?? [];
    tenants.push(...list.filter(({ Name }) => Name !== "default").map(({ Name }) => `${kind} ${Name}`));
  }
  return tenants;
}
