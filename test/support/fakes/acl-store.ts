import { randomUUID } from "crypto";
import type { AclListEntry } from "../../../lib/consul/acl/ownership";
import type { Request, Response } from "../../../lib/consul/api/client";

/** Stores ACL objects as Consul does, but validates none. */
export class FakeAclStore {
  /** By the path that reads or deletes each. A copy is a snapshot. */
  objects = new Map<string, AclListEntry>();
  writes = 0;
  /** The requests that fail as they do without a leader. */
  fails: (request: Request) => boolean = () => false;
  private index = 0;

  readonly send = (requests: readonly Request[]): Promise<Response[]> =>
    Promise.resolve(
      requests.map((request) =>
        this.fails(request)
          ? { request, status: 500, text: "No cluster leader" }
          : { request, status: 200, text: JSON.stringify(this.respond(request)) },
      ),
    );

  /** @returns the secrets */
  listTokens(holder: string): string[] {
    return this.find(holder).flatMap(([, { SecretID }]) => SecretID ?? []);
  }

  /** Deletes a holder's objects of one kind. */
  delete(kind: "token" | "policy", holder: string): void {
    for (const [path] of this.find(holder)) if (path.startsWith(`acl/${kind}/`)) this.objects.delete(path);
  }

  addRule(holder: string, rule: string): void {
    for (const [path, policy] of this.find(holder)) {
      const { Rules } = policy as { Rules?: string };
      if (Rules) this.respond({ method: "PUT", path, body: JSON.stringify({ ...policy, Rules: `${Rules}\n${rule}` }) });
    }
  }

  private find(holder: string): [string, AclListEntry][] {
    return [...this.objects].filter(([, { Description }]) => Description?.startsWith(`${holder},`));
  }

  private respond({ method, path: url, body }: Request): unknown {
    const [path = ""] = url.split("?");
    const [, kind, id] = path.split("/");
    if (method === "GET" && id !== undefined) return this.objects.get(path);
    if (method === "GET") {
      const prefix = `${path.replace(/ies$/, "y").replace(/s$/, "")}/`;
      const objects = [...this.objects].filter(([key]) => key.startsWith(prefix));
      return objects.map(([, object]) => ({ ...object, Rules: undefined }));
    }

    this.writes++;
    if (method === "DELETE") return this.objects.delete(path);

    const fields = JSON.parse(String(body)) as AclListEntry;
    const object = { ...fields, ID: id ?? fields.AccessorID ?? randomUUID(), ModifyIndex: ++this.index };
    this.objects.set(`acl/${kind}/${object.ID}`, object);
    return object;
  }
}
