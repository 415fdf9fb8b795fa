import { Agent, request as send } from "http";
import { ports } from "../consul/config";
import type { ConsulNode } from "../consul/node";

/** An answer of Consul's HTTP API that is not a success. */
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

/** A member of the gossip pool as the API gives it; status 1 is alive. */
export interface Member {
  readonly Name: string;
  readonly Addr: string;
  readonly Status: number;
  readonly Tags: Readonly<Record<string, string>>;
}

/** One node's HTTP API, with one token or none. */
export class Api {
  constructor(
    readonly address: string,
    private readonly token?: string,
    /** Milliseconds until a request is given up. */
    private readonly timeout = 10_000,
  ) {}

  /** @param path what follows /v1/ */
  get<T = unknown>(path: string): Promise<T> {
    return this.request("GET", path);
  }

  /** @param body an object, sent as JSON, or text as it is */
  put<T = unknown>(path: string, body?: unknown): Promise<T> {
    return this.request("PUT", path, typeof body === "object" ? JSON.stringify(body) : (body as string | undefined));
  }

  delete<T = unknown>(path: string): Promise<T> {
    return this.request("DELETE", path);
  }

  /**
   * As `consul leave`; the process ends by itself soon after. A server answers once it is out of raft, 10 s later and more by
   * design: 5 s for requests that are under way, up to 5 s each for gossip and raft.
   */
  async leave(): Promise<void> {
    await new Api(this.address, this.token, 60_000).put("agent/leave");
  }

  /**
   * @returns the answer, parsed where it is JSON
   * @throws ApiError where it is not a success; an Error with the cause where there is none in time
   */
  async request<T>(method: string, path: string, body?: string): Promise<T> {
    const url = `${this.address}/v1/${path}`;
    const { status, type, text } = await this.exchange(method, url, body).catch((cause: unknown) => {
      throw new Error(`${method} ${url}: no answer`, { cause });
    });
    if (status < 200 || status > 299) throw new ApiError(`${method} ${url}`, status, text);
    // Consul calls an empty answer JSON as well.
    const json = text !== "" && type.startsWith("application/json");
    return (json ? JSON.parse(text) : text) as T;
  }

  /** Sends a request and takes the whole answer. `fetch` would take more than twice the processor's time for it. */
  private exchange(method: string, url: string, body?: string): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const headers = this.token === undefined ? {} : { "X-Consul-Token": this.token };
      const request = send(url, { method, headers, agent: connections }, (response) => {
        const { statusCode: status = 0, headers: said } = response;
        let text = "";
        response.setEncoding("utf8").on("data", (part: string) => void (text += part));
        response.once("error", reject).once("end", () => resolve({ status, type: said["content-type"] ?? "", text }));
      });
      const tooLate = () => request.destroy(new Error(`nothing came within ${this.timeout / 1000} s`));
      const timer = setTimeout(tooLate, this.timeout);
      request
        .once("error", reject)
        .once("close", () => clearTimeout(timer))
        .end(body);
    });
  }
}

interface Answer {
  readonly status: number;
  /** The type of its content, "" where it has none. */
  readonly type: string;
  readonly text: string;
}

/** Connections are used again: a new one for each request would take longer than the request. */
const connections = new Agent({ keepAlive: true });

/**
 * The name of the server that calls itself the leader. What a follower says is not enough: for a while it names a
 * leader that has just died.
 * @throws AggregateError where no server leads
 */
export function leaderAmong(servers: readonly ConsulNode[]): Promise<string> {
  const claims = servers.map(async ({ name, address }) => {
    const leader = await new Api(`http://${address}:${ports.http}`, undefined, 1000).get<string>("status/leader");
    if (leader !== `${address}:${ports.rpc}`) throw new Error(`${name} does not lead, it says "${leader}" does`);
    return name;
  });
  return Promise.any(claims);
}

/** Names of the nodes that have added what is their own to the catalog: their services and tagged addresses. */
export async function registeredNodes(api: Api): Promise<ReadonlySet<string>> {
  const entries = await api.get<{ Node: string; TaggedAddresses: object | null }[]>("catalog/nodes");
  return new Set(entries.filter((entry) => entry.TaggedAddresses !== null).map(({ Node }) => Node));
}

/** Names of the nodes that the catalog has as alive. */
export async function aliveNodes(api: Api): Promise<ReadonlySet<string>> {
  const passing = await api.get<{ Node: string; CheckID: string }[]>("health/state/passing");
  return new Set(passing.filter(({ CheckID }) => CheckID === "serfHealth").map(({ Node }) => Node));
}
