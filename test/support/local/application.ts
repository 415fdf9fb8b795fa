import { setTimeout as sleep } from "timers/promises";
import { Api, ApiError } from "../../../cli/local-cluster/api";
import { formatErrorWithCause } from "../../../hack/harness/load";
import { ports } from "../../../lib/consul/config";
import { ask } from "./dns-client";

/** Seconds after which an instance that says nothing more is to be gone from discovery. */
const ttl = 10;

/**
 * An application as its agent sees one, all the time: it registers, renews its check, reads and writes keys, and finds
 * its own service over HTTP and DNS.
 */
export class Application {
  /** What was refused for want of a right; each with the time. */
  readonly refused: string[] = [];
  /** Lookups over DNS that found nothing. */
  readonly missed: string[] = [];
  /** Requests that failed otherwise, as while there is no leader. */
  readonly failed: string[] = [];
  /** Writes that Consul has acknowledged: key to value. */
  readonly written = new Map<string, string>();
  requests = 0;
  /** Its agent is being replaced: what fails meanwhile is expected. */
  resting = false;
  private stopped = false;
  private readonly loops: Promise<void>[];
  private readonly api: Api;

  constructor(
    readonly name: string,
    /** Address of the agent, or of the server, that it talks to. */
    readonly address: string,
    token?: string,
  ) {
    this.api = new Api(`http://${address}:${ports.http}`, token);
    const id = `${name}-${address}`;
    const check = { TTL: `${ttl}s`, Status: "passing" };
    const register = () => this.api.put("agent/service/register", { ID: id, Name: name, Port: 8080, Check: check });
    let turn = 0;
    this.loops = [
      this.every(5000, "register", register),
      this.every(1000, "renew", () => this.api.put(`agent/check/pass/service:${id}`)),
      this.every(200, "read", () => this.api.get("kv/user/config/connections?raw")),
      this.every(200, "write", async () => {
        const key = `${name}/${address}/${++turn}`;
        await this.api.put(`kv/${key}`, String(turn));
        this.written.set(key, String(turn));
      }),
      this.every(200, "find", () => this.api.get(`health/service/${name}?passing`)),
      this.every(200, "find, stale", () => this.api.get(`catalog/service/${name}?stale`)),
      this.every(100, "DNS", async () => {
        const { answers } = await ask({ address, port: ports.dns }, `${name}.service.consul`);
        if (answers.length === 0) throw new Error("no instance");
      }),
    ];
  }

  private async every(milliseconds: number, what: string, attempt: () => Promise<unknown>): Promise<void> {
    const began = Date.now();
    let succeeded = false;
    /** Since when every attempt is refused. A server that has just restarted knows no token for a moment. */
    let since = Infinity;
    while (!this.stopped) {
      const rested = this.resting;
      const error = await attempt().then(
        () => undefined,
        (problem: unknown) => problem,
      );
      const now = Date.now();
      // Right after the first registration nobody knows of it.
      const early = now < began + (succeeded ? 5000 : 60_000);
      succeeded ||= error === undefined;
      if (error === undefined || rested || this.resting || early) since = Infinity;
      else {
        const denied = error instanceof ApiError && /ACL|Permission denied/.test(error.body);
        since = denied ? Math.min(since, now) : Infinity;
        const line = `${new Date().toISOString().slice(11, 23)} ${this.name} at ${this.address}: ${what}: ${formatErrorWithCause(error)}`;
        (now - since > 2000 ? this.refused : what === "DNS" ? this.missed : this.failed).push(line);
      }
      this.requests += 1;
      await sleep(milliseconds);
    }
  }

  /** Ends as a process that is killed: nothing is deregistered. */
  async kill(): Promise<void> {
    this.stopped = true;
    await Promise.all(this.loops);
  }

  /** Ends as a process that is told to: its instance is deregistered. */
  async end(): Promise<void> {
    await this.kill();
    await this.api.put(`agent/service/deregister/${this.name}-${this.address}`);
  }

  /** Writes that were acknowledged and are not there. */
  async lost(api: Api): Promise<string[]> {
    // The writer is still running. A write that is acknowledged during the read may be missing from its result.
    const acknowledged = [...this.written];

    const prefix = `${this.name}/${this.address}/`;
    const entries = await api.get<{ Key: string; Value: string }[]>(`kv/${prefix}?recurse&consistent`);
    const there = new Map(entries.map(({ Key, Value }) => [Key, Buffer.from(Value, "base64").toString()]));
    return acknowledged.flatMap(([key, value]) => (there.get(key) === value ? [] : [key]));
  }
}
