/**
 * Runs the cache's scripts in Node, with a simulated clock, agents and shared memory. It stops where nginx.conf takes
 * over, and reports the location. test/system/node-cache-rules.test.ts runs the same scripts in nginx.
 */
import assert from "assert/strict";
import fs from "fs";
import { mock } from "node:test";
import { setImmediate as flush } from "timers/promises";

export interface AgentReply {
  readonly status: number;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string | number>>;
  readonly delayMs?: number;
}

/** Returns undefined to refuse the connection. */
export type FakeAgent = (url: string, token: string | undefined) => AgentReply | undefined;

interface RequestOptions {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly from?: string;
  /** How long ago the turn of the event loop began. */
  readonly turnMs?: number;
}

export type FakeRequest = ReturnType<typeof createRequest>;

type Handler = (request: FakeRequest, ...rest: unknown[]) => unknown;

const tickMs = 25;
const maxRequestMs = 60_000;

/** @param name of a file in lib/node-cache/nginx */
export function callScript(name: string, exported: string, ...args: Parameters<Handler>): unknown {
  const script = require(`../../../lib/node-cache/nginx/${name}.mjs`) as { default: Record<string, Handler> };
  const handler = script.default[exported];
  assert.ok(handler, `${name}.mjs does not export ${exported}`);
  return handler(...args);
}

export function createRequest(
  uri: string,
  { method = "GET", headers = {}, body, from, turnMs = 0 }: RequestOptions = {},
) {
  const headersOut: Record<string, string | number> = {};
  const variables: Record<string, string> = {
    request_uri: uri,
    msec: ((Date.now() - turnMs) / 1000).toFixed(3),
    key_prefixes: "config%2F",
    max_age_seconds: "3600",
    agent_address: "local",
    any_agent_address: "other",
    upstream_addr: "local",
    local_location: "@local",
    watch_fallback: "@watch_other",
    changes: "[]",
  };

  return {
    method,
    uri: uri.split("?")[0],
    remoteAddress: from ?? "10.0.0.1",
    requestText: body,
    rawHeadersIn: Object.entries(headers),
    headersIn: Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value])),
    variables,
    status: 0,
    headersOut,
    sentBody: "",
    location: undefined as string | undefined,
    internalRedirect(location: string) {
      this.location = location;
    },
    return(status: number, text = "") {
      Object.assign(this, { location: undefined, status, sentBody: text });
    },
    send(chunk: Buffer) {
      this.location = undefined;
      this.sentBody += String(chunk);
    },
    sendBuffer(chunk: Buffer) {
      this.send(chunk);
    },
    sendHeader: () => undefined,
    finish: () => undefined,
    done: () => undefined,
  };
}

/** @returns the location that nginx would continue with, or the response, such as `200 value (stale)` */
export function describeOutcome({ location, status, sentBody, headersOut }: FakeRequest): string {
  const marker = headersOut["X-Consul-Cache"] === "stale" ? "(stale)" : "";
  return location ?? [status, sentBody, marker].filter(Boolean).join(" ");
}

class SharedDictionary {
  private readonly entries = new Map<string, { value: string | number; expiresAt: number }>();

  constructor(private readonly timeoutMs = Infinity) {}

  get(key: string): string | number | undefined {
    const entry = this.entries.get(key);
    return entry !== undefined && Date.now() < entry.expiresAt ? entry.value : undefined;
  }

  has(key: string): boolean {
    return this.get(key) !== undefined;
  }

  set(key: string, value: string | number, timeoutMs = this.timeoutMs): void {
    this.entries.set(key, { value, expiresAt: Date.now() + timeoutMs });
  }

  incr(key: string, delta: number): number {
    const value = Number(this.get(key) ?? 0) + delta;
    this.set(key, value);
    return value;
  }

  delete(key: string): void {
    this.entries.delete(key);
  }
}

class FakeNginx {
  local: FakeAgent = () => undefined;
  other: FakeAgent = () => undefined;
  /** Such as `local /v1/status/leader`. */
  fetched: string[] = [];
  /** What the scripts have written to stderr. */
  log = "";

  start(): void {
    mock.timers.enable({ apis: ["setTimeout", "Date"], now: 1_000_000 });
    this.setAgents(() => undefined);
    this.fetched = [];
    this.log = "";
    mock.method(fs, "writeSync", (_fd: number, text: string) => (this.log += text).length);

    const shared = {
      answers: new SharedDictionary(3_600_000),
      counters: new SharedDictionary(),
      indexes: new SharedDictionary(10_000),
      overload: new SharedDictionary(5000),
      quorum: new SharedDictionary(30_000),
      registrations: new SharedDictionary(30_000),
      timeouts: new SharedDictionary(30_000),
      trials: new SharedDictionary(3000),
    };
    Object.assign(globalThis, { ngx: { shared, fetch: this.fetch.bind(this) } });
  }

  stop(): void {
    mock.reset();
    Reflect.deleteProperty(globalThis, "ngx");
  }

  setAgents(agent: FakeAgent): void {
    this.local = this.other = agent;
  }

  async advance(durationMs: number): Promise<void> {
    await flush();
    mock.timers.tick(durationMs);
    await flush();
  }

  /** Advances the clock until a handler has ended. */
  async waitFor(work: unknown): Promise<void> {
    const done = Promise.resolve(work).then(() => true);
    const deadline = Date.now() + maxRequestMs;

    while (!(await Promise.race([done, flush(false)]))) {
      assert.ok(Date.now() < deadline, "the request does not end");
      mock.timers.tick(tickMs);
    }
    await flush();
  }

  async route(uri: string, options?: RequestOptions): Promise<FakeRequest> {
    const request = createRequest(uri, options);
    await this.waitFor(callScript("handlers", "route", request));
    return request;
  }

  async send(uri: string, options?: RequestOptions): Promise<string> {
    return describeOutcome(await this.route(uri, options));
  }

  private async fetch(url: string, options?: { headers: [string, string][] }): Promise<object> {
    const [, source = "", path = ""] = /^http:\/\/(\w+)(.*)$/.exec(url) ?? [];
    this.fetched.push(`${source} ${path}`);

    const token = options?.headers.find(([name]) => name === "X-Consul-Token")?.[1];
    const reply = (source === "local" ? this.local : this.other)(path, token);
    if (reply === undefined) throw new Error("connect failed");
    if (reply.delayMs !== undefined) await new Promise((resolve) => setTimeout(resolve, reply.delayMs));

    // In njs, the names are the only enumerable properties.
    const headers = { ...reply.headers };
    Object.defineProperty(headers, "get", { value: (name: string) => String(headers[name]) });
    const arrayBuffer = () => Promise.resolve(new TextEncoder().encode(reply.body).buffer);
    return { status: reply.status, ok: reply.status === 200, headers, arrayBuffer };
  }
}

/** Gives each test of a suite an empty cache, whose agents refuse connections. */
export function useFakeNginx(): FakeNginx {
  const nginx = new FakeNginx();
  beforeEach(() => nginx.start());
  afterEach(() => nginx.stop());
  return nginx;
}

export const noLeader: FakeAgent = () => ({ status: 500, body: "No cluster leader" });

/** Responds with a 404 if there is no body. */
export function atIndex(index: number, body?: string, headers = {}): FakeAgent {
  return () => ({
    status: body === undefined ? 404 : 200,
    body,
    headers: { "X-Consul-Index": index, "X-Consul-LastContact": 0, ...headers },
  });
}

export function byConsistency(defaultMode: FakeAgent, consistent: FakeAgent): FakeAgent {
  return (url, token) => (url.endsWith("consistent") ? consistent : defaultMode)(url, token);
}

export function delayed(delayMs: number, agent: FakeAgent): FakeAgent {
  return (url, token) => ({ status: 500, ...agent(url, token), delayMs });
}
