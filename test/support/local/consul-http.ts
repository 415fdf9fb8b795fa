import { ok } from "assert/strict";
import { eventually } from "../harness/health";

/** Direct access to Consul's HTTP API, which shares no code with the client under test. */
export class ConsulHttp {
  constructor(
    readonly address: string,
    private readonly token = "",
  ) {}

  /** @returns undefined for a 404 */
  async request(method: string, path: string, body?: string | object): Promise<Buffer | undefined> {
    const response = await fetch(`${this.address}/v1/${path}`, {
      method,
      headers: { "X-Consul-Token": this.token },
      body: typeof body === "string" || Buffer.isBuffer(body) ? body : JSON.stringify(body),
    });
    const bytes = Buffer.from(await response.arrayBuffer());
    if (response.status === 404) return undefined;
    ok(response.ok, `${method} ${path}: ${bytes.toString()}`);
    return bytes;
  }

  async get<T = Record<string, unknown>>(path: string): Promise<T | null> {
    return JSON.parse((await this.request("GET", path))?.toString() ?? "null") as T | null;
  }

  async put(path: string, body: string | object = ""): Promise<void> {
    await this.request("PUT", path, body);
  }

  async putKeys(keys: Readonly<Record<string, string>>): Promise<void> {
    const operations = Object.entries(keys).map(([Key, value]) => ({
      KV: { Verb: "set", Key, Value: Buffer.from(value).toString("base64") },
    }));
    while (operations.length > 0) await this.put("txn", operations.splice(0, 128));
  }

  /** All keys with a prefix, except the contents ledger. */
  async keys(prefix = ""): Promise<Record<string, string>> {
    const pairs = (await this.get<{ Key: string; Value: string | null }[]>(`kv/${prefix}?recurse&consistent`)) ?? [];
    const entries = pairs.map(({ Key, Value }) => [Key, Buffer.from(Value ?? "", "base64").toString()] as const);
    return Object.fromEntries(entries.filter(([key]) => !key.startsWith("consul-contents/")));
  }

  /** Takes a snapshot. @returns a function that restores it */
  async snapshot(): Promise<() => Promise<void>> {
    // Raft refuses a snapshot until an entry has been applied after the last membership change.
    await this.request("DELETE", "kv/snapshot-barrier");

    // A follower streams snapshots to and from the leader over a separate connection, and does not retry if that is
    // reset.
    const snapshot = await eventually("the snapshot is not saved", () => this.request("GET", "snapshot"), 60);
    return () => eventually("the snapshot is not restored", () => this.put("snapshot", snapshot), 60);
  }
}
