import { Agent } from "http";
import type { Request } from "../../lib/consul/api/client";
import { ports } from "../../lib/consul/config/node-config";
import { sendHttp } from "../../lib/consul/api/http";
import type { ConsulNode } from "../../lib/consul/node";

/** A response from Consul's HTTP API with a status other than 2xx. */
export class ApiError extends Error {
  constructor(
    request: string,
    readonly status: number,
    readonly body: string,
  ) {
    super(`${request}: ${status} ${body.trim()}`);
    this.name = "ApiError";
  }
}

/** A member of the gossip pool, as returned by /v1/agent/members. Status 1 means alive. */
export interface Member {
  readonly Name: string;
  readonly Addr: string;
  readonly Status: number;
  readonly Tags: Readonly<Record<string, string>>;
}

/** Connections are reused, because opening one takes longer than a request does. */
const connection = { agent: new Agent({ keepAlive: true }) };

/** Shorthand for JSON requests to one local node. */
export class Api {
  constructor(
    readonly address: string,
    private readonly token?: string,
    private readonly timeoutMs = 10_000,
  ) {}

  /** @param path relative to /v1/ */
  get<T = unknown>(path: string): Promise<T> {
    return this.request("GET", path);
  }

  /** @param body an object is sent as JSON, a string unchanged */
  put<T = unknown>(path: string, body?: unknown): Promise<T> {
    return this.request("PUT", path, typeof body === "object" ? JSON.stringify(body) : (body as string | undefined));
  }

  delete<T = unknown>(path: string): Promise<T> {
    return this.request("DELETE", path);
  }

  /**
   * Equivalent to `consul leave`; the process exits soon afterwards. A server responds only once it has left Raft,
   * which takes 10 s or more by design: 5 s to drain requests, then up to 5 s each for gossip and Raft.
   */
  async leave(): Promise<void> {
    await new Api(this.address, this.token, 60_000).put("agent/leave");
  }

  /**
   * @returns the response body, parsed if it is JSON
   * @throws ApiError if the status is not 2xx; an Error with a `cause` if the request fails or times out
   */
  async request<T>(method: Request["method"], path: string, body?: string): Promise<T> {
    const url = `${this.address}/v1/${path}`;
    const endpoint = { url: this.address, token: this.token, timeoutMs: this.timeoutMs, connection };
    const { status, headers, text } = await sendHttp(endpoint, { method, path, body }).catch((cause: unknown) => {
      throw new Error(`${method} ${url}: no response`, { cause });
    });
    if (status < 200 || status > 299) throw new ApiError(`${method} ${url}`, status, text);

    // Consul also labels an empty body as JSON.
    const isJson = text !== "" && headers["content-type"]?.startsWith("application/json");
    return (isJson ? JSON.parse(text) : text) as T;
  }
}

/**
 * Returns the name of the server that reports itself as the leader. A follower's report is not reliable: for a while it
 * still names a leader that has just died.
 * @throws AggregateError if there is no leader
 */
export function findLeaderName(servers: readonly ConsulNode[]): Promise<string> {
  const probes = servers.map(async ({ name, address }) => {
    const leader = await new Api(`http://${address}:${ports.http}`, undefined, 1000).get<string>("status/leader");
    if (leader !== `${address}:${ports.rpc}`) {
      throw new Error(`${name} is not the leader; it reports the leader as "${leader}"`);
    }
    return name;
  });
  return Promise.any(probes);
}

/** Returns the names of the nodes that have synced their services and tagged addresses to the catalog. */
export async function listSyncedNodes(api: Api): Promise<ReadonlySet<string>> {
  const entries = await api.get<{ Node: string; TaggedAddresses: object | null }[]>("catalog/nodes");
  return new Set(entries.filter((entry) => entry.TaggedAddresses !== null).map(({ Node }) => Node));
}

/** Returns the names of the nodes whose serfHealth check is passing. Fails until a new leader has applied its log. */
export async function listAliveNodes(api: Api): Promise<ReadonlySet<string>> {
  const passing = await api.get<{ Node: string; CheckID: string }[]>("health/state/passing?consistent");
  return new Set(passing.filter(({ CheckID }) => CheckID === "serfHealth").map(({ Node }) => Node));
}
