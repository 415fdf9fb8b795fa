import { isIPv6 } from "net";
import { z } from "zod";
import { mapConcurrently } from "../../../lib/util/collections";
import { getSeriesIndex, isNewer } from "../../../lib/consul/versions/releases";
import { formatNames } from "../../../lib/util/names";
import { Progress, ProgressCounter } from "../../tools/progress";
import { ApiReader, fetchJson, nullableList, tryParseJson } from "./api-reader";
import { Agent, Cluster, Member, NodeConfig, topics, maxNamesInFinding } from "./cluster";
import { ApiEndpoint, sendRequest } from "../../http-api/http-client";
import { anonymousAccessorId } from "./inspect-acls";
import { nodeConfigSchema } from "./node-config";

// Only an agent knows what is in its configuration files, so each live member is queried at its own address.

/** Where members serve their API, or "none" if they must not be contacted. */
export type AgentApi = { readonly scheme: "http" | "https"; readonly port: number } | "none";

interface Scan {
  readonly members: readonly Member[];
  readonly acls: Cluster["acls"];
  /** The configuration of the node at the given address. */
  readonly self: NodeConfig | undefined;
  readonly agentApi: AgentApi | undefined;
}

const concurrency = 32;
/** A firewall that drops packets makes every member time out, so a probe without a token comes first. */
const probeTimeoutMs = 5000;

const rootsSchema = z.object({ Roots: nullableList(z.object({ RootCert: z.string() })) });
const tokenSchema = z.object({ AccessorID: z.string() });

export async function inspectAgents(api: ApiReader, scan: Scan, progress: Progress): Promise<Agent[]> {
  const members = scan.members.filter(({ alive }) => alive);
  const agentApi = scan.agentApi ?? chooseAgentApi(api.endpoint, scan);
  const ca = agentApi !== "none" && agentApi.scheme === "https" ? await addConnectRoots(api.endpoint) : undefined;

  const failures = scan.members.filter(({ alive }) => !alive).map(({ name }) => ({ name, why: "not alive" }));
  const counter = new ProgressCounter(members.length, "agents queried", progress);

  const agents = await mapConcurrently(members, concurrency, async (member): Promise<Agent> => {
    const { name } = member;
    try {
      if (name === scan.self?.name) return await queryAgent(api.endpoint, name, scan.acls, scan.self);
      if (agentApi === "none") throw new Error("not queried");

      const endpoint = { ...buildMemberEndpoint(api.endpoint, member, agentApi, scan.self), ca };
      await sendRequest(
        { ...endpoint, token: "", timeout: Math.min(endpoint.timeout, probeTimeoutMs) },
        "status/leader",
      );
      return await queryAgent(endpoint, name, scan.acls);
    } catch (error) {
      failures.push({ name, why: (error as Error).message });
      return { name, config: undefined, defaultToken: undefined };
    } finally {
      counter.increment();
    }
  });

  const route = agentApi === "none" ? "none" : `${agentApi.scheme}:${agentApi.port}`;
  for (const [why, group] of Map.groupBy(failures, (failure) => failure.why)) {
    const names = formatNames(group.map(({ name }) => name).sort(), maxNamesInFinding);
    api.addGap(topics.agents, `${names}: ${why} (--agent-api is ${route})`);
  }

  const outdated = members.filter(({ version }) => !reportsReloadedConfig(version)).map(({ name }) => name);
  if (outdated.length > 0) {
    const why = "this Consul version does not report changes made with `consul reload`: check the configuration files";
    api.addGap(topics.agents, `${formatNames(outdated, maxNamesInFinding)}: ${why}`);
  }
  return agents;
}

/** Older releases report the configuration that they started with (hashicorp/consul#18681). */
function reportsReloadedConfig(version: string): boolean {
  const fixedIn = ["1.14.10", "1.15.6"].find((release) => getSeriesIndex(release) === getSeriesIndex(version));
  return !isNewer(fixedIn ?? "1.16.2", version);
}

/** Never sends the token over the network in plain text unless the given address does, or the cluster has no TLS. */
function chooseAgentApi({ url, socketPath }: ApiEndpoint, { self, members }: Scan): AgentApi {
  const { protocol, hostname, port } = new URL(url);
  const isLoopback = /^(localhost|127\.[\d.]+|\[::1\])$/.test(hostname);
  const staysOnHost = socketPath !== undefined || (isLoopback && !members.some(({ address }) => address === hostname));

  const scheme = protocol === "https:" || (staysOnHost && members.some(({ tls }) => tls)) ? "https" : "http";
  const givenPort = protocol === `${scheme}:` && port !== "" ? Number(port) : undefined;
  return { scheme, port: self?.[scheme].port ?? givenPort ?? (scheme === "https" ? 8501 : 8500) };
}

/** Agents that use auto_encrypt have certificates from the Connect CA. */
async function addConnectRoots(endpoint: ApiEndpoint): Promise<string | undefined> {
  if (endpoint.ca === undefined) return undefined;

  const response = await fetchJson(endpoint, "connect/ca/roots", rootsSchema).catch(() => undefined);
  return [endpoint.ca, ...(response?.data.Roots ?? []).map(({ RootCert }) => RootCert)].join("\n");
}

/** The socket, path prefix and password of the given address belong to a proxy, and are not used for members. */
function buildMemberEndpoint(
  { token, client, serverNames, skipVerify, timeout }: ApiEndpoint,
  { name, address, server }: Member,
  { scheme, port }: Exclude<AgentApi, "none">,
  self: NodeConfig | undefined,
): ApiEndpoint {
  const roleNames = self ? [`${server ? "server" : "client"}.${self.datacenter}.${self.domain}`] : [];
  const url = `${scheme}://${isIPv6(address) ? `[${address}]` : address}:${port}`;

  return {
    url,
    token,
    client,
    serverNames: [address, name, ...roleNames, ...serverNames],
    skipVerify,
    query: "",
    timeout,
  };
}

async function queryAgent(
  endpoint: ApiEndpoint,
  name: string,
  acls: Cluster["acls"],
  known?: NodeConfig,
): Promise<Agent> {
  const config = known ?? (await fetchJson(endpoint, "agent/self", nodeConfigSchema)).data;
  if (config.name !== name) throw new Error("another node answers at this address");

  return { name, config, defaultToken: acls === false ? false : await hasDefaultToken(endpoint) };
}

/** DebugConfig hides whether a token is set, but a request without a token is made with the default token. */
async function hasDefaultToken(endpoint: ApiEndpoint): Promise<boolean | undefined> {
  const response = await sendRequest(endpoint, "acl/token/self", { token: "" }).catch(() => undefined);
  // Depending on the version, Consul either rejects the request or returns the anonymous token.
  if (response?.status === 403 || response?.status === 400) return false;

  const { data } = tokenSchema.safeParse(tryParseJson(response?.text ?? ""));
  return data && data.AccessorID !== anonymousAccessorId;
}
