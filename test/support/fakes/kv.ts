// Consul's KV transactions, key listings and permission checks, in memory. test/local/team-configuration.test.ts runs
// the same cases against Consul.

import type { Request, Send } from "../../../lib/consul/api/client";
import type { Operation } from "../../../lib/contents/transactions";

interface Entry {
  readonly value: string;
  readonly index: number;
  readonly flags?: string | undefined;
}

export class FakeKv {
  private readonly entries = new Map<string, Entry>();
  private lastIndex = 0;
  isAllowed: (key: string, access: string) => boolean = () => true;

  constructor(values: Readonly<Record<string, string>> = {}) {
    for (const [key, value] of Object.entries(values)) this.set(key, value);
  }

  set(key: string, value: string, flags?: string): void {
    this.entries.set(key, { value, flags, index: ++this.lastIndex });
  }

  /** Without the ledger. */
  get values(): Record<string, string> {
    const entries = [...this.entries].filter(([key]) => !key.startsWith("consul-contents/"));
    return Object.fromEntries(entries.map(([key, { value }]) => [key, value]));
  }

  readonly send: Send = (requests) =>
    Promise.resolve(
      requests.map((request) => {
        const [status, body] = this.respond(request);
        return { request, status, text: JSON.stringify(body) };
      }),
    );

  private respond({ path, body }: Request): [number, unknown] {
    if (path.startsWith("txn")) {
      return this.transact((JSON.parse(String(body)) as { KV: Operation }[]).map(({ KV }) => KV));
    }
    if (path === "internal/acl/authorize") {
      const checks = JSON.parse(String(body)) as { Segment: string; Access: string }[];
      return [200, checks.map(({ Segment, Access }) => ({ Allow: this.isAllowed(Segment, Access) }))];
    }

    const prefix = /^kv\/(.*)\?keys/.exec(path)?.[1];
    if (prefix === undefined) throw new Error(`unexpected request ${path}`);
    const keys = [...this.entries.keys()].filter((key) => key.startsWith(decodeURIComponent(prefix)));
    const visible = keys.filter((key) => this.isAllowed(key, "read"));
    return visible.length === 0 ? [404, null] : [200, visible.sort()];
  }

  private transact(operations: readonly Operation[]): [number, unknown] {
    const Errors = operations.flatMap(({ Verb, Key, Index }, OpIndex) => {
      const entry = this.entries.get(Key);
      if (Verb === "get") return entry ? [] : { OpIndex, What: `key "${Key}" doesn't exist` };
      if (!this.isAllowed(Key, "write")) return { OpIndex, What: "Permission denied" };
      return Index === (entry?.index ?? 0) ? [] : { OpIndex, What: `failed to set key "${Key}", index is stale` };
    });
    if (Errors.length > 0) return [409, { Errors }];

    for (const { Verb, Key, Value = "" } of operations) {
      if (Verb === "cas") this.set(Key, Buffer.from(Value, "base64").toString());
      if (Verb === "delete-cas") this.entries.delete(Key);
    }

    const Results = operations.flatMap(({ Key }) => {
      const entry = this.entries.get(Key);
      if (entry === undefined || !this.isAllowed(Key, "read")) return [];

      const Value = Buffer.from(entry.value).toString("base64");
      return { KV: { Key, Value, Flags: entry.flags ?? "0", ModifyIndex: entry.index } };
    });
    return [200, { Results }];
  }
}
