import { deepEqual, equal, match, ok } from "assert/strict";
import { once } from "events";
import { createServer, IncomingMessage, Server } from "http";
import { AddressInfo } from "net";
import { setImmediate } from "timers/promises";
import type { Cluster } from "../../../../../cli/commands/adopt/cluster";
import { withConnectionPool } from "../../../../../cli/http-api/http-client";
import { inspectCluster } from "../../../../../cli/commands/adopt/inspect";
import { buildLegacySelf } from "../../../../support/fixtures/adopt-fixtures";
import { agentMembers } from "../../../../support/fixtures/members";

type Response = readonly [status: number, body: string];

/** Inspects a fake server with gossip encryption. Each path in `queued` gets its responses in order. */
async function inspectFakeServer(queued: Readonly<Record<string, Response[]>>): Promise<Cluster> {
  const defaults: Readonly<Record<string, unknown>> = {
    "status/leader": "127.0.0.1:8300",
    "agent/self": { ...buildLegacySelf("node-0", "127.0.0.1"), Stats: { serf_lan: { encrypted: "true" } } },
  };
  const server = createServer(({ url = "" }, response) => {
    const [path = ""] = url.slice("/v1/".length).split("?");
    const [status, body] = queued[path]?.shift() ?? [200, JSON.stringify(defaults[path] ?? [])];
    response.writeHead(status).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  try {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const endpoint = { url, token: "", query: "", serverNames: [], skipVerify: false, timeout: 60_000 };
    return await withConnectionPool(endpoint, (pooled) => inspectCluster(pooled, "none", () => undefined));
  } finally {
    server.close();
  }
}

describe("inspectCluster's keyring query", () => {
  const incomplete: Response = [500, "1 error occurred:\n\t* dc1 (LAN) error: 4/5 nodes reported success\n\n"];
  const complete: Response = [200, JSON.stringify([{ WAN: false, Keys: { a: 5, b: 5 }, PrimaryKeys: { a: 4, b: 1 } }])];

  async function inspectKeyring(...responses: Response[]) {
    const { gossipKeys, unseen } = await inspectFakeServer({ "operator/keyring": responses });
    return { gossipKeys, gap: unseen.find(({ what }) => what === "gossip keyring")?.why };
  }

  it("is repeated if a member misses it", async () => {
    const result = await inspectKeyring(incomplete, incomplete, complete);

    deepEqual(result, { gossipKeys: { installed: 2, primary: 2 }, gap: undefined });
  });

  it("is reported as a gap after three attempts", async () => {
    const { gossipKeys, gap = "" } = await inspectKeyring(incomplete, incomplete, incomplete, complete);

    equal(gossipKeys, undefined);
    match(gap, /4\/5 nodes reported success/);
  });

  it("is not repeated if it is denied", async () => {
    const { gap = "" } = await inspectKeyring([403, "Permission denied"], complete);

    match(gap, /^403 permission denied/);
  });
});

describe("inspectCluster's members", () => {
  it("count a leaving agent as alive, but not a leaving server", async () => {
    const leavingServer = { Name: "leavingServer", Status: 2, Addr: "127.0.0.1", Tags: { role: "consul" } };
    const listed = [...agentMembers, leavingServer].map((member) => ({ ...member, Port: 8301 }));

    const { members } = await inspectFakeServer({ "agent/members": [[200, JSON.stringify(listed)]] });

    const isAliveByName = Object.fromEntries(members.map(({ name, alive }) => [name, alive]));
    deepEqual(isAliveByName, { alive: true, leaving: true, failed: false, leavingServer: false });
  });
});

// 1,000 real agents do not fit on a test machine, so each member is an HTTP server on its own loopback address.

describe("inspectCluster with 1,000 members", function () {
  this.timeout(300_000);
  const nodes = Array.from({ length: 1000 }, (_, i) => ({
    name: `node-${i}`,
    address: `127.51.${100 + Math.floor(i / 250)}.${(i % 250) + 1}`,
  }));
  const downCount = 100;
  const servers: Server[] = [];
  const requests = { active: 0, peak: 0, withPassword: new Set<string>() };

  const members = nodes.map(({ name, address }, i) => {
    const Tags = { role: i === 0 ? "consul" : "node", build: "1.10.12:abc" };
    return { Name: name, Addr: address, Port: 8301, Status: 1, Tags };
  });

  function respond({ url = "" }: IncomingMessage, { name, address }: (typeof nodes)[0]): unknown {
    if (url === "/v1/status/leader") return "127.51.100.1:8300";
    if (url === "/v1/status/peers") return ["127.51.100.1:8300"];
    if (url === "/v1/agent/self") return buildLegacySelf(name, address, { Services: [{ Name: "db" }] });
    if (url === "/v1/agent/members") return members;
    if (url.startsWith("/v1/catalog/node/")) return { Services: {} };
    if (url.startsWith("/v1/health/node/")) return [{ CheckID: "ping", Type: "docker" }];
    return [];
  }

  before(async () => {
    for (const node of nodes.slice(0, -downCount)) {
      const server = createServer((request, response) => {
        requests.peak = Math.max(requests.peak, ++requests.active);
        if (request.headers.authorization !== undefined) requests.withPassword.add(node.name);

        void setImmediate().then(() => {
          requests.active--;
          response.end(JSON.stringify(respond(request, node)));
        });
      });
      servers.push(server);
      await once(server.listen(8500, node.address), "listening");
    }
  });
  after(() => {
    for (const server of servers) server.close();
  });

  it("reads every member with bounded concurrency, and reports the unreachable ones in one line", async () => {
    const endpoint = { url: "http://127.51.100.1:8500", token: "", basicAuth: "me:secret", query: "" };
    const cluster = await withConnectionPool(
      { ...endpoint, serverNames: [], skipVerify: false, timeout: 120_000 },
      (pooled) => inspectCluster(pooled, undefined, () => undefined),
    );

    equal(cluster.agents.filter(({ config }) => config?.services.includes("db")).length, nodes.length - downCount);
    equal(cluster.scriptChecks.length, nodes.length);
    ok(requests.peak <= 32, `${requests.peak} requests at once`);
    deepEqual([...requests.withPassword], ["node-0"]);

    const gaps = cluster.unseen.filter(({ what }) => what === "agent configuration");
    equal(gaps.length, 2);
    match(gaps[0]?.why ?? "", /^node-900, .* and 95 more: connection refused/);
    match(gaps[1]?.why ?? "", /does not report changes made with `consul reload`/);
  });
});
