// What a client sees of a cluster. This shares no code with the restore, so that both cannot overlook the same thing.

import { createHash } from "crypto";
import { Json } from "../../../../lib/consul/kinds/model";
import { meshKinds, teams } from "./changes";
import { ModelServer } from "./server";

export interface View {
  readonly data: Record<string, unknown>;
  /** By the name that a plan uses. */
  readonly ids: Record<string, unknown>;
  /** By kind and name, as in a plan. */
  readonly acl: Record<string, AclView>;
}

interface AclView {
  readonly fields: unknown;
  readonly links: readonly string[];
  /** The status with which a token reads each team's keys. */
  readonly access: readonly number[];
}

const generated = /^(CreateIndex|ModifyIndex|RaftIndex|Hash|CreateTime|CreatedAt|UpdatedAt|consul-virtual)$/;

/** Drops what Consul generates, and treats an empty list or map as absent. */
function strip(value: unknown, ...fields: string[]): unknown {
  return JSON.parse(JSON.stringify({ value }), (field, child: unknown) => {
    const isEmpty = typeof child === "object" && Object.keys(child ?? {}).length === 0;
    return isEmpty || generated.test(field) || fields.includes(field) ? undefined : child;
  });
}

export async function readView(server: ModelServer): Promise<View> {
  const [data, acl] = await Promise.all([readData(server), readAcl(server)]);
  return { ...data, acl };
}

async function readData(server: ModelServer): Promise<Omit<View, "acl">> {
  const { text } = await server.request({ method: "GET", path: "kv/?recurse" });
  const keys = text
    .replace(/"(Create|Modify)Index":\d+/g, "")
    .replace(/"Value":"([^"]+)"/g, (_, value: string) => createHash("sha256").update(value).digest("hex"));
  const data: View["data"] = { keys };
  const ids: View["ids"] = {};

  for (const kind of [...meshKinds, "terminating-gateway", "mesh"]) {
    data[kind] = strip(await server.list(`config/${kind}`));
  }

  for (const intention of await server.list("connect/intentions")) {
    const name = `${String(intention.SourceName)} => ${String(intention.DestinationName)}`;
    data[name] = strip({ ...intention, ID: Boolean(intention.ID) });
    ids[name] = intention.ID;
  }

  for (const query of await server.list("query")) {
    const name = String(query.Name) || "(catch-all)";
    data[`query ${name}`] = strip(query, "ID");
    ids[name] = query.ID;
  }

  for (const { Node, Address } of await server.list("catalog/nodes")) {
    if (String(Address).startsWith("127.")) continue;

    // A check's copies of its node's and service's fields are only as recent as its last write.
    const name = encodeURIComponent(String(Node));
    data[`node ${name}`] = strip(await server.get(`catalog/node/${name}`));
    data[`checks ${name}`] = (await server.list(`health/node/${name}`)).map((check) =>
      strip({ ...check, ServiceID: String(check.ServiceID).toLowerCase() }, "Node", "ServiceName", "ServiceTags"),
    );
  }
  return { data, ids };
}

async function readAcl(server: ModelServer): Promise<View["acl"]> {
  const acl: View["acl"] = {};
  const listNames = (kind: string, links: unknown) =>
    ((links ?? []) as Json[]).map(({ Name }) => `${kind} ${String(Name)}`);

  for (const kind of ["policy", "role", "token", "auth-method", "binding-rule"]) {
    for (const listed of await server.list(kind === "policy" ? "acl/policies" : `acl/${kind}s`)) {
      const isSummary = kind === "policy" || kind === "auth-method";
      const object = isSummary ? await server.get(`acl/${kind}/${String(listed.ID ?? listed.Name)}`) : listed;
      const reads = teams.map(
        (team) => ({ method: "GET", path: `kv/${team}/key`, token: String(object.SecretID) }) as const,
      );

      acl[`${kind} ${String(object.Name ?? object.Description)}`] = {
        fields: strip(object, "ID", "Policies", "Roles"),
        links: [...listNames("policy", object.Policies), ...listNames("role", object.Roles)].sort(),
        access: kind === "token" ? (await server.send(reads)).map(({ status }) => status) : [],
      };
    }
  }
  return acl;
}
