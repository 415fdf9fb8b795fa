// Random changes to every kind of object. Names are few, so that objects collide, link and differ only in case. Consul
// rejects some of the changes.

import { createHash, generateKeyPairSync, randomUUID } from "crypto";
import { Json, omit } from "../../../../lib/consul/kinds/model";
import { ModelServer } from "./server";

export type Choose = <T>(values: readonly T[]) => T;
type Change = (server: ModelServer, choose: Choose) => Promise<unknown>;

export function createChooser(seed: string): Choose {
  let count = 0;
  return <T>(values: readonly T[]) =>
    values[createHash("sha256").update(`${seed} ${count++}`).digest().readUInt32BE() % values.length] as T;
}

export const teams = ["a", "b", "c"];
/** In an order in which they can be deleted. */
export const meshKinds = [
  "ingress-gateway",
  "service-router",
  "service-splitter",
  "service-resolver",
  "service-defaults",
  "proxy-defaults",
];

const services = ["web", "api", "db"];
const subsets = ["blue", "green"];
const texts = ["", "x", 'é "中" \\ <&>\n'];
const nodeIds = ["", "", "11111111-0000-4000-8000-000000000000", "22222222-0000-4000-8000-000000000000"];
const publicKey = generateKeyPairSync("ec", { namedCurve: "P-256" }).publicKey.export({ type: "spki", format: "pem" });

const chooseSome = <T>(choose: Choose, values: readonly T[]) => values.filter(() => choose([true, false]));

/** Consul lists objects by their random IDs, so they are sorted to keep a seed reproducible. */
async function listOwn(server: ModelServer, path: string): Promise<Json[]> {
  const isBuiltIn = ({ ID, AccessorID = ID, Description }: Json) =>
    String(AccessorID).startsWith("00000000-") || Description === "Initial Management Token";
  const getIndex = (object: Json) => Number(((object.RaftIndex ?? object) as Json).CreateIndex);
  return (await server.list(path)).filter((object) => !isBuiltIn(object)).sort((a, b) => getIndex(a) - getIndex(b));
}

/** Returns a change that creates, updates or deletes an object that the API addresses by ID. */
function changeById(
  listPath: string,
  path: string,
  build: (server: ModelServer, choose: Choose, existing: Json | undefined) => Json | Promise<Json>,
): Change {
  return async (server, choose) => {
    const existing = choose([undefined, undefined, ...(await listOwn(server, listPath))]);
    const body = await build(server, choose, existing);
    if (existing === undefined) return server.write(path.startsWith("acl/") ? "PUT" : "POST", path, body);

    const target = `${path}/${String(existing.AccessorID ?? existing.ID ?? existing.Name)}`;
    return choose([true, false]) ? server.write("PUT", target, body) : server.write("DELETE", target);
  };
}

async function chooseLinks(server: ModelServer, choose: Choose, path: string): Promise<Json[]> {
  return chooseSome(choose, await listOwn(server, path)).map(({ ID }) => ({ ID }));
}

const changeKey: Change = (server, choose) => {
  const path = `kv/${choose(["a", "A", "dir/", "dir/a%20b%3F%23%25", "%E4%B8%AD", "latin-%E9"])}`;
  const value = Buffer.alloc(choose([0, 1, 1, 9, 9, 9, 300, 300, 300, 512 << 10]), choose([0, 65, 255]));
  return choose([
    () => server.write("PUT", `${path}?flags=${choose(["0", "7", "18446744073709551615"])}`, value),
    () => server.write("PUT", path, value),
    () => server.write("PUT", "txn", [{ KV: { Verb: "set", Key: "dir//b", Value: value.toString("base64", 0, 9) } }]),
    () => server.write("DELETE", `${path}?recurse`),
  ])();
};

const changeNode: Change = (server, choose) => {
  const Node = choose(["db-1", "db-1", "DB-1", "rds 中.example"]);
  const ServiceID = choose(["mysql", "MySQL", "a/b c"]);
  const CheckID = choose(["tcp", "TCP", "other"]);
  if (choose([true, false, false, false])) {
    return server.write("PUT", "catalog/deregister", { Node, ...choose([{}, { ServiceID }, { CheckID }]) });
  }

  const proxy = { Kind: "connect-proxy", Proxy: { DestinationServiceName: choose(services) } };
  const fields = choose([
    {},
    { Tags: chooseSome(choose, texts) },
    { Meta: { m: choose(texts) } },
    { Weights: { Passing: 5, Warning: 0 } },
    proxy,
  ]);
  const Definition = choose([{}, { TCP: "192.0.2.1:1", Interval: choose(["9s", "1m"]) }]);
  return server.write("PUT", "catalog/register", {
    Node,
    ID: choose(nodeIds),
    Address: choose(["192.0.2.1", "192.0.2.2"]),
    ...choose([{}, { NodeMeta: { m: choose(texts) } }, { TaggedAddresses: { wan: "192.0.2.9" } }]),
    Service: { ID: ServiceID, Service: choose(["db", "DB", "cache"]), Port: choose([1, 2]), ...fields },
    Checks: chooseSome(choose, [
      { CheckID, Name: "check", Status: "passing", ServiceID: choose(["", ServiceID, ServiceID]), Definition },
    ]),
  });
};

const changeEntry: Change = (server, choose) => {
  // Routes have one spelling: if their entries differ in case, Consul finds inconsistent protocols where there are none.
  const Name = choose([...services, "cache", "Cache"]);
  const permission = { Permissions: [{ Action: "allow", HTTP: { PathPrefix: "/" } }] };
  const source = { Name: choose([...services, "*"]), ...choose([{ Action: "allow" }, { Action: "deny" }, permission]) };
  const entry = choose([
    { Kind: "service-defaults", Name, Protocol: choose(["", "tcp", "http"]), Meta: { m: choose(texts) } },
    { Kind: "service-intentions", Name, Sources: [source] },
    { Kind: "terminating-gateway", Name: "out", Services: [{ Name }] },
    { Kind: "mesh", TransparentProxy: { MeshDestinationsOnly: choose([true, false]) } },
  ]);

  if (choose([true, true, false])) return server.write("PUT", "config", entry);
  return server.write("DELETE", `config/${entry.Kind}/${entry.Name ?? "mesh"}`);
};

/** Removes all routes and creates others, so that no single step leads back. */
const rebuildMesh: Change = async (server, choose) => {
  for (const { Kind, Name } of await listMeshEntries(server)) {
    await server.write("DELETE", `config/${String(Kind)}/${String(Name)}`);
  }

  const Protocol = choose(["http", "http", "grpc", "tcp"]);
  const subset = choose(subsets);
  const chooseTarget = () => ({ Service: choose(services), ServiceSubset: choose(["", subset]) });
  const forSome = (build: (Name: string) => Json) => chooseSome(choose, services).map(build);
  const resolver = { Kind: "service-resolver", Subsets: { [subset]: { Filter: `Service.Meta.m == ${subset}` } } };

  const entries = [
    ...choose<Json[]>([
      [{ Kind: "proxy-defaults", Name: "global", Config: { protocol: Protocol } }],
      services.map((Name) => ({ Kind: "service-defaults", Name, Protocol })),
    ]),
    ...forSome((Name) => ({ ...resolver, Name, DefaultSubset: choose(["", subset]) })),
    ...forSome((Name) =>
      choose<Json>([
        { ...resolver, Name, Failover: { "*": chooseTarget() } },
        { Kind: resolver.Kind, Name, Redirect: chooseTarget() },
      ]),
    ),
    ...forSome((Name) => ({ Kind: "service-splitter", Name, Splits: [{ Weight: 100, ...chooseTarget() }] })),
    ...forSome((Name) => ({ Kind: "service-router", Name, Routes: [{ Destination: chooseTarget() }] })),
    ...forSome((Name) => ({
      Kind: "ingress-gateway",
      Name: "in",
      Listeners: [{ Port: 80, Protocol, Services: [{ Name }] }],
    })),
  ];
  for (const entry of entries) await server.write("PUT", "config", entry);
};

const entryChanges: readonly Change[] = [
  changeEntry,
  changeById("connect/intentions", "connect/intentions", (_, choose, existing) => ({
    SourceName: choose([...services, "*"]),
    DestinationName: existing?.DestinationName ?? choose(["web", "db", "*"]),
    Action: choose(["allow", "deny"]),
    Description: choose(texts),
    Meta: choose([{}, { m: choose(texts) }]),
  })),
];

const changeQuery = changeById("query", "query", (_, choose) => ({
  ...choose([{ Name: "db" }, { Name: "DB" }, { Name: "中 q" }, { Name: "", Template: { Type: "name_prefix_match" } }]),
  Service: { Service: choose(services), OnlyPassing: choose([true, false]), Tags: chooseSome(choose, texts) },
}));

const aclChanges: readonly Change[] = [
  changeById("acl/policies", "acl/policy", (_, choose, existing) => ({
    Name: choose(["p1", "P1", "p2", "p3"]),
    Description: existing?.Description,
    Rules: `key_prefix "${choose(teams)}/" { policy = "${choose(["read", "read", "deny"])}" }`,
  })),
  changeById("acl/roles", "acl/role", async (server, choose) => ({
    Name: choose(["r1", "R1", "r2"]),
    Policies: await chooseLinks(server, choose, "acl/policies"),
  })),
  changeById("acl/tokens", "acl/token", async (server, choose, existing) => ({
    ...(existing
      ? { Description: existing.Description }
      : { Description: randomUUID(), ...choose([{}, { ExpirationTTL: "12h" }, { Local: true }]) }),
    Policies: await chooseLinks(server, choose, "acl/policies"),
    Roles: await chooseLinks(server, choose, "acl/roles"),
    ServiceIdentities: chooseSome(choose, [{ ServiceName: "web" }]),
  })),
  changeById("acl/auth-methods", "acl/auth-method", (_, choose) => ({
    Name: "jwt",
    Type: "jwt",
    MaxTokenTTL: choose(["5m", "1h"]),
    Config: { JWTValidationPubKeys: [publicKey], JWTSupportedAlgs: ["ES256"] },
  })),
  changeById("acl/binding-rules", "acl/binding-rule", (_, choose, existing) => ({
    Description: existing?.Description ?? randomUUID(),
    AuthMethod: "jwt",
    BindType: "role",
    BindName: choose(["r1", "r2"]),
  })),
];

/** @param rounds how often each kind of object is changed */
export async function changeState(server: ModelServer, choose: Choose, rounds: number): Promise<void> {
  const repeat = (changes: readonly Change[]) => Array.from({ length: rounds }, () => changes).flat();
  const sequences = [
    [...(choose([true, true, true, false]) ? [rebuildMesh] : []), ...repeat(entryChanges)],
    repeat([changeKey, changeKey, changeNode, changeNode, changeQuery]),
    repeat(aclChanges),
  ];

  // The sequences do not affect each other. Each has its own choices, so that they can run concurrently.
  const runs = sequences.map(async (sequence) => {
    const chooseOwn = createChooser(Array.from({ length: 32 }, () => choose([0, 1])).join(""));
    for (const change of sequence) await change(server, chooseOwn);
  });
  await Promise.all(runs);
}

/** Consul's validation has gaps, so it can hold entries that it would reject. No ordinary write can restore those. */
export async function acceptsOwnEntries(server: ModelServer): Promise<boolean> {
  const probes = (await listMeshEntries(server)).map(async (entry) => {
    // Consul does not validate a write that changes nothing.
    const fields = omit(entry, "CreateIndex", "ModifyIndex", "Hash");
    return (
      (await server.write("PUT", "config", { ...fields, Meta: { probe: "1" } })) &&
      server.write("PUT", "config", fields)
    );
  });
  return (await Promise.all(probes)).every(Boolean);
}

async function listMeshEntries(server: ModelServer): Promise<Json[]> {
  return (await Promise.all(meshKinds.map((kind) => server.list(`config/${kind}`)))).flat();
}
