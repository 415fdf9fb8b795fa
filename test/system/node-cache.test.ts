import assert from "assert/strict";
import { spawn } from "child_process";
import { once } from "events";
import { setTimeout as sleep } from "timers/promises";
import { gunzipSync } from "zlib";
import { ports } from "../../lib/consul/config/node-config";
import { cachePort } from "../../lib/node-cache/config";
import { eventually, listNodeNames } from "../support/harness/health";
import { compareWithAgent } from "../support/system/cache-differential";
import { requireMachines } from "../support/system/machines-available";
import { callCache, Reply, RunningCache, startCache } from "../support/system/node-cache";
import { useCleanups } from "../support/runner/cleanup";
import { useCluster } from "../support/local/cluster";
import { ConsulHttp } from "../support/local/consul-http";

const lookups = [
  "health/service/consul?passing",
  "catalog/services",
  "status/leader",
  "query/servers/execute",
  "kv/config/orders/?recurse",
];
const key = "kv/config/orders/data";

describe("the node-local cache, in front of Consul", function () {
  before(function () {
    return requireMachines(this);
  });

  const cluster = useCluster({ agents: 2 });
  const { prefix } = cluster;
  const defer = useCleanups();
  let cache: RunningCache;

  function call(path: string, token = cluster.managementToken, options = {}): Promise<Reply> {
    return callCache(cluster.node("agent-1").address, `/v1/${path}`, {
      headers: { "X-Consul-Token": token },
      ...options,
    });
  }

  function readCurrent(path: string, token?: string, status = 200): Promise<Reply> {
    return eventually(`no current answer for ${path}`, async () => {
      const reply = await call(path, token);
      assert.deepEqual([reply.status, reply.isStale], [status, false]);
      return reply;
    });
  }

  async function whilePaused<T>(nodes: readonly string[], action: () => Promise<T>): Promise<T> {
    for (const node of nodes) cluster.pause(node);
    try {
      return await action();
    } finally {
      for (const node of nodes) cluster.resume(node);
    }
  }

  function createReader(): Promise<{ AccessorID: string; SecretID: string }> {
    return cluster.api("server-1").put("acl/token", { Policies: [{ Name: "reader" }] });
  }

  before(async () => {
    const config = { anyAgentIp: cluster.node("agent-2").address, maxAgeSeconds: 3600, keyPrefixes: ["config/"] };
    cache = await startCache(cluster.node("agent-1").address, config);
    defer(() => cache.stop());

    await cluster.api("server-1").put(key, "one");
    await call("query", undefined, {
      method: "POST",
      body: '{ "Name": "servers", "Service": { "Service": "consul" } }',
    });
    await cluster.api("server-1").put("acl/policy", { Name: "reader", Rules: 'key_prefix "" { policy = "read" }' });
  });

  it("applies the agent's connection limit to each client, and wakes their blocking queries", async () => {
    const index = String((await readCurrent(key)).headers["x-consul-index"]);
    const watch = (localAddress: string, count: number) =>
      Array.from({ length: count }, () => call(`${key}?raw&index=${index}`, undefined, { localAddress }));

    const modest = watch(`${prefix}.101`, 50);
    const greedy = watch(`${prefix}.102`, 420);
    assert.equal((await Promise.race(greedy)).status, 429);
    modest.push(...watch(`${prefix}.103`, 50));
    await call(key, undefined, { method: "PUT", body: "two" });

    assert.deepEqual(new Set((await Promise.all(modest)).map(({ body }) => String(body))), new Set(["two"]));
    await Promise.all(greedy);
  });

  /** Asserts that the cache gives the agent's status and headers, and returns both replies. */
  async function compare(path: string, headers: object): Promise<[agent: Reply, cache: Reply]> {
    // These differ between two responses of the agent, or describe the transport.
    const ignored = /^(date|server|connection|content-length|transfer-encoding|x-consul-lastcontact)$/;
    const summarize = ({ status, headers }: Reply) => ({
      status,
      ...Object.fromEntries(Object.entries(headers).filter(([name]) => !ignored.test(name))),
    });

    // An index can change between the two requests.
    return eventually(
      `the cache changes the response to ${path} with ${JSON.stringify(headers)}`,
      async () => {
        const direct = await call(path, undefined, { headers, port: ports.http });
        const cached = await call(path, undefined, { headers });
        assert.deepEqual(summarize(cached), summarize(direct));
        return [direct, cached];
      },
      10,
    );
  }

  it("keeps the agent's status and headers for what does not exist, with and without compression", async () => {
    const id = "00000000-0000-0000-0000-00000000dead";
    const byName = `
      coordinate/node catalog/node catalog/node-services catalog/service catalog/connect catalog/gateway-services
      health/node health/checks health/service health/connect health/ingress health/state kv kv/config session/node
      agent/service agent/health/service/id agent/health/service/name config/service-defaults acl/policy/name
      acl/role/name acl/auth-method peering internal/ui/node`;
    const byId = "session/info query acl/token acl/policy acl/role acl/binding-rule connect/intentions";
    const paths = [
      ...byName
        .trim()
        .split(/\s+/)
        .map((path) => `${path}/unknown`),
      ...byId.split(" ").map((path) => `${path}/${id}`),
      ...["query/unknown/execute", "query/unknown/explain", "kv/config/unknown?keys", "kv/config/unknown?index=1"],
    ];

    for (const encoding of [{}, { "Accept-Encoding": "gzip" }]) {
      for (const path of paths) await compare(path, { "X-Consul-Token": cluster.managementToken, ...encoding });
    }
  });

  it("passes on a compressed response, but gets a lookup uncompressed", async () => {
    const headers = { "X-Consul-Token": cluster.managementToken, "Accept-Encoding": "gzip" };
    await cluster.api("server-1").put("kv/config/long", "x".repeat(5000));

    assert.match(String(gunzipSync((await call("agent/self", undefined, { headers })).body)), /agent-1/);
    for (const query of ["raw", "raw&index=1"]) {
      assert.equal(String((await call(`kv/config/long?${query}`, undefined, { headers })).body), "x".repeat(5000));
    }
  });

  it("uses the token that the agent would use, and keeps it in a redirect", async () => {
    const [valid, invalid] = [cluster.managementToken, "00000000-0000-0000-0000-00000000dead"];
    const queries = ["", "token", "token=", "token=A", "token=B", "token=A&token=B", "token=&token=A", "token=A%20"];
    const headerSets = [
      {},
      { "X-Consul-Token": valid },
      { "X-Consul-Token": invalid, Authorization: `Bearer ${valid}` },
      { "X-Consul-Token": [valid, invalid] },
      { Authorization: `Bearer ${valid}` },
    ];

    for (const query of queries.map((text) => text.replace("A", valid).replace("B", invalid))) {
      for (const headers of headerSets) {
        for (const path of ["acl/tokens?", `${key}?`, `${key}?index=1&`]) await compare(path + query, headers);
      }
    }
    for (const path of ["kv", "kv//a", "kv/config//a", "health/service"]) {
      const [{ headers }] = await compare(`${path}?token=${valid}`, {});
      assert.ok(headers.location?.includes(valid), path);
    }
  });

  it("keeps more watches going on another agent than that agent allows one client", async () => {
    const path = "kv/config/watched";
    await cluster.api("server-1").put(path, "old");
    const index = String((await readCurrent(path)).headers["x-consul-index"]);
    let earlyReturns = 0;
    const watch = async (localAddress: string): Promise<string> => {
      const { status, body } = await call(`${path}?raw&index=${index}`, undefined, { localAddress });
      earlyReturns++;
      return String(body) === "old" ? watch(localAddress) : `${status} ${String(body)}`;
    };
    await readCurrent(`${path}?raw`);

    await cluster.kill("agent-1");
    try {
      const watches = Promise.all(Array.from({ length: 600 }, (_, count) => watch(`${prefix}.${101 + (count % 3)}`)));
      await Promise.race([watches, eventually("no watch has returned", () => assert.ok(earlyReturns))]);
      await readCurrent("catalog/services");
      await cluster.api("server-1").put(path, "new");

      assert.deepEqual(new Set(await watches), new Set(["200 new"]));
    } finally {
      cluster.start("agent-1");
      await cluster.waitUntilReady();
    }
  });

  it("stops the holders of `consul lock` when their agent is killed, before another worker can get the lock", async () => {
    const env = {
      ...process.env,
      CONSUL_HTTP_ADDR: `${cluster.node("agent-1").address}:${cachePort}`,
      CONSUL_HTTP_TOKEN: cluster.managementToken,
    };
    const prefixes = ["locks/job", "config/job"];
    const holders = prefixes.map((prefix) =>
      spawn(cluster.consul, ["lock", "-monitor-retry=0", prefix, "echo working; exec sleep 120"], { env }),
    );

    try {
      await Promise.all(holders.map(({ stdout }) => once(stdout, "data")));
      const exits = holders.map((holder) => once(holder, "exit"));
      await cluster.kill("agent-1");
      await Promise.all(exits);

      const api = cluster.api("server-1");
      const { ID } = await api.put<{ ID: string }>("session/create", { NodeChecks: [] });
      for (const prefix of prefixes) assert.equal(await api.put(`kv/${prefix}/.lock?acquire=${ID}`, ""), false, prefix);
    } finally {
      for (const holder of holders) holder.kill();
      await cluster.kill("agent-1");
      cluster.start("agent-1");
      await cluster.waitUntilReady();
    }
  });

  it("gives a registration no error status while the agent restarts, and does not send it to another agent", async () => {
    await cluster.stopNode("agent-1");
    cluster.start("agent-1");

    // On a slow host, the restart outlasts the wait.
    const { status } = await eventually("the connection was closed", () =>
      call("agent/service/register", undefined, { method: "PUT", body: '{ "Name": "orders" }' }),
    );

    assert.equal(status, 200);
    assert.ok("orders" in (await cluster.api("agent-1").get<object>("agent/services")));
    assert.ok(!("orders" in (await cluster.api("agent-2").get<object>("agent/services"))));
  });

  it("gets current answers from another agent while its own hangs", async () => {
    await whilePaused(["agent-1"], () => Promise.all(lookups.map((path) => readCurrent(path))));

    assert.match(String((await callCache(cluster.node("agent-1").address, "/metrics")).body), /"other"} [1-9]/);
  });

  it("gives what the agent gives, or answers a lookup, in a random history of requests and faults", async function () {
    const { CACHE_SEED = "1", CACHE_REPETITIONS = "1" } = process.env;
    this.timeout(Number(CACHE_REPETITIONS) * 600_000);

    const tally = await compareWithAgent(cluster, Number(CACHE_SEED), Number(CACHE_REPETITIONS));

    console.log(`      seed ${CACHE_SEED}: ${JSON.stringify(tally)}`);
    assert.ok(tally.answeredByCache > 0 && tally.inconclusive < tally.identical / 10);
  });

  it("follows servers that were restored to a lower index", async () => {
    const path = "kv/config/restored";
    await cluster.api("server-1").put(path, "first");
    // A forwarded snapshot can be cut off by a connection reset (docs/contributing/assumptions/consul.md).
    const snapshot = await eventually("the snapshot is not saved", async () => {
      const { body } = await call("snapshot");
      assert.doesNotThrow(() => gunzipSync(body));
      return body;
    });
    await cluster.api("server-1").put(path, "second");
    await readCurrent(`${path}?raw`);

    const leader = new ConsulHttp(cluster.api(await cluster.waitForLeader()).address, cluster.managementToken);
    await leader.put("snapshot", snapshot);

    assert.equal(String((await readCurrent(`${path}?raw`)).body), "first");
  });

  it("never answers with the past while all servers replay their log", async () => {
    const api = cluster.api("server-1");
    for (let batch = 0; batch < 100; batch++) {
      await Promise.all(Array.from({ length: 50 }, () => api.put("kv/config/counter", String(batch))));
    }
    await api.put("catalog/register", { Node: "external", Address: `${prefix}.200`, Service: { Service: "late" } });
    const { SecretID } = await createReader();
    await readCurrent("catalog/service/late?consistent");
    await readCurrent("kv/config/counter?raw", SecretID);

    const readBoth = async () => {
      const replies = await Promise.all([call("catalog/service/late"), call("kv/config/counter?raw", SecretID)]);
      return replies.map(({ body }) => String(body)).join();
    };
    const expected = await readBoth();
    const servers = listNodeNames(cluster, "server");
    await Promise.all(servers.map((name) => cluster.kill(name)));
    for (const name of servers) cluster.start(name);

    const isReady = cluster.waitUntilReady().then(() => true);
    const results = [readBoth()];
    while (!(await Promise.race([isReady, sleep(100, false)]))) results.push(readBoth());
    assert.deepEqual(new Set(await Promise.all(results)), new Set([expected]));
  });

  it("gets keys that it has never read from the last server, except for a consistent read or a lock", async () => {
    const api = cluster.api("server-1");
    const { SecretID } = await createReader();
    const { ID } = await api.put<{ ID: string }>("session/create", { NodeChecks: [] });
    await api.put(`kv/config/held?acquire=${ID}`, "me");
    await api.put("kv/config/billing/data", "rate: 1");

    const leader = await cluster.waitForLeader();
    const [survivor = "", follower = ""] = listNodeNames(cluster, "server").filter((name) => name !== leader);
    const folder = "kv/config/billing/?recurse";
    const expected = await eventually("the key is not replicated", () => cluster.api(survivor).get(`${folder}&stale`));

    await Promise.all([leader, follower].map((name) => cluster.kill(name)));
    try {
      await eventually("there is a leader", async () =>
        assert.equal(await cluster.api(survivor).get("status/leader"), ""),
      );
      const read = (path: string) => eventually("the connection was closed", () => call(path, SecretID));
      const [found, missing, consistent, lock] = await Promise.all([
        read(folder),
        read("kv/config/billing,prod/?recurse"),
        read(`${folder}&consistent`),
        read("kv/config/held"),
      ]);

      assert.deepEqual(
        { found: found.status, missing: missing.status, consistent: consistent.status, lock: lock.status },
        { found: 200, missing: 404, consistent: 500, lock: 500 },
      );
      assert.deepEqual(JSON.parse(String(found.body)), expected);
      assert.ok(found.isStale);
    } finally {
      for (const name of [leader, follower]) cluster.start(name);
      await cluster.waitUntilReady();
    }
  });

  describe("with keys that were written through other nodes", () => {
    let token: string;
    let leader: string;
    let followers: string[];

    beforeEach(async () => {
      token = (await createReader()).SecretID;
      leader = await cluster.waitForLeader();
      followers = listNodeNames(cluster, "server").filter((name) => name !== leader);
    });
    afterEach(async () => {
      for (const name of [leader, ...followers]) if (cluster.pid(name) === undefined) cluster.start(name);
      await cluster.waitUntilReady();
    });

    /** Reads folders as Spring does, at a steady rate. @returns the statuses that occur, without closed connections */
    async function readFolders(folders: readonly string[], intervalMs: number): Promise<Set<number | undefined>> {
      const replies = await Promise.allSettled(
        folders.map((folder, count) => sleep(count * intervalMs).then(() => call(`kv/${folder}?recurse`, token))),
      );
      return new Set(replies.flatMap((reply) => (reply.status === "fulfilled" ? [reply.value.status] : [])));
    }

    it("reports none as missing when two servers return from an outage, and a restarted one wins", async () => {
      const api = cluster.api(leader);
      const [survivor = "", follower = ""] = followers;
      const folders = Array.from({ length: 4000 }, (_, number) => `config/returning-${number}/`);
      for (let start = 0; start < folders.length; start += 50) {
        await Promise.all(folders.slice(start, start + 50).map((folder) => api.put(`kv/${folder}data`, "a: b")));
      }
      await eventually("the keys are not replicated", () =>
        cluster.api(survivor).get(`kv/${folders.at(-1)}data?stale`),
      );

      // More than its connection can buffer, so the survivor's log is too short to win.
      await whilePaused([survivor], async () => {
        for (let count = 0; count < 40; count++) await api.put("kv/unrelated", "x".repeat(400_000));
        await Promise.all([leader, follower].map((name) => cluster.kill(name)));
      });
      for (const name of [leader, follower]) cluster.start(name);

      assert.deepEqual(await readFolders(folders.slice(-300), 25), new Set([200]));
      assert.notEqual(await cluster.waitForLeader(), survivor);
    });

    it("reports none as missing when the leader dies right after the write", async () => {
      const folders = Array.from({ length: 60 }, (_, number) => `config/published-${number}/`);
      assert.deepEqual(await readFolders(folders.slice(0, 30), 0), new Set([404]));

      const toOperation = (folder: string) => ({ KV: { Verb: "set", Key: `${folder}data`, Value: btoa("a: b") } });
      await cluster.api(leader).put("txn", folders.map(toOperation));
      await cluster.kill(leader);

      assert.deepEqual(await readFolders(folders, 20), new Set([200]));
    });

    it("gives the surviving server's changes without quorum, and keeps them when it stops too", async () => {
      const api = cluster.api(leader);
      const [survivor = "", follower = ""] = followers;
      const readAll = () =>
        Promise.all(
          ["?keys", "db?raw", "debug?raw"].map(async (query) => {
            const { status, body } = await call(`kv/config/changed/${query}`, token);
            return `${status} ${String(body)}`.trim();
          }),
        );

      await Promise.all([api.put("kv/config/changed/db", "old"), api.put("kv/config/changed/debug", "true")]);
      await readAll();
      await api.delete("kv/config/changed/debug");
      await api.put("kv/config/changed/db", "new");
      await eventually("the change is not replicated", async () =>
        assert.equal(await cluster.api(survivor).get("kv/config/changed/db?raw&stale"), "new"),
      );
      const expected = ['200 ["config/changed/db"]', "200 new", "404"];

      await Promise.all([leader, follower].map((name) => cluster.kill(name)));
      assert.deepEqual(await readAll(), expected);

      await cluster.kill(survivor);
      assert.deepEqual(await readAll(), expected);
    });
  });

  it("keeps 500 watches and their answers current if they wake together, and all servers are then killed", async () => {
    const api = cluster.api("server-1");
    const services = Array.from({ length: 500 }, (_, number) => `burst-${number}`);
    for (const Node of ["leaves-1", "leaves-2", "stays"]) {
      await api.put("catalog/register", { Node, Address: `${prefix}.201` });
      for (let start = 0; start < services.length; start += 50) {
        const toOperation = (Service: string) => ({
          Service: { Verb: "set", Node, Service: { ID: Service, Service } },
        });
        await api.put("txn", services.slice(start, start + 50).map(toOperation));
      }
    }
    await eventually("the last service is not replicated", async () =>
      assert.match(String((await call("health/service/burst-499")).body), /"stays"/),
    );

    const sendAll = (getQuery: (number: number) => string): Promise<Reply[]> =>
      Promise.all(
        services.map((name, number) =>
          call(`health/service/${name}?${getQuery(number)}`, undefined, {
            localAddress: `${prefix}.${101 + (number % 5)}`,
          }),
        ),
      );
    const watchAll = (last: readonly Reply[]) =>
      sendAll((number) => `index=${String(last[number]?.headers["x-consul-index"])}`);
    const summarize = (replies: readonly Reply[]) =>
      new Set(replies.map(({ status, body }) => `${status} ${String(String(body).match(/leaves-\d|stays/g)?.[0])}`));

    let replies = await sendAll(() => "index=1");
    for (const Node of ["leaves-1", "leaves-2"]) {
      [replies] = await Promise.all([watchAll(replies), api.put("catalog/deregister", { Node })]);
    }
    assert.deepEqual(summarize(replies), new Set(["200 stays"]));

    const servers = listNodeNames(cluster, "server");
    await Promise.all(servers.map((name) => cluster.kill(name)));
    try {
      assert.deepEqual(summarize(await watchAll(replies)), new Set(["200 stays"]));
      assert.deepEqual(summarize(await sendAll(() => "")), new Set(["200 stays"]));
    } finally {
      for (const name of servers) cluster.start(name);
      await cluster.waitUntilReady();
    }
  });

  it("serves the last answers without servers, also to watches, except for a held lock and for tokens that were denied since", async () => {
    const api = cluster.api("server-1");
    const [revoked, demoted] = [await createReader(), await createReader()];
    for (const { SecretID } of [revoked, demoted]) await readCurrent(key, SecretID);
    await api.delete(`acl/token/${revoked.AccessorID}`);
    await api.put(`acl/token/${demoted.AccessorID}`, { Policies: [] });
    await readCurrent("catalog/services", revoked.SecretID, 403);
    await readCurrent(`${key}?raw`, demoted.SecretID, 403);

    const { ID } = await api.put<{ ID: string }>("session/create", { NodeChecks: [] });
    await api.put(`kv/config/leader?acquire=${ID}`, "me");
    await readCurrent("kv/config/leader");
    const current = await Promise.all(lookups.map((path) => readCurrent(path)));

    const health = await readCurrent("health/service/consul-members");
    const watchPath = `health/service/consul-members?index=${String(health.headers["x-consul-index"])}`;
    const openWatch = call(watchPath);

    await Promise.all(listNodeNames(cluster, "server").map((name) => cluster.kill(name)));

    const watches = await Promise.all([openWatch, call(watchPath), call(`${watchPath}&consistent`)]);
    assert.deepEqual(
      watches.map(({ status }) => status),
      [200, 200, 500],
    );
    const stored = await Promise.all(lookups.map((path) => call(path)));
    const summarize = ({ body, headers }: Reply) => [String(body), headers["x-consul-index"], headers["content-type"]];
    assert.deepEqual(stored.map(summarize), current.map(summarize));
    assert.ok(stored.every(({ isStale }) => isStale));
    const unread = assert.rejects(call("kv/config/unread/?recurse"), { code: "ECONNRESET" });
    const withheld = await Promise.all([
      call(key, revoked.SecretID),
      call(key, demoted.SecretID),
      call("kv/config/leader"),
    ]);
    await unread;
    assert.deepEqual(
      withheld.map(({ status }) => status),
      [500, 500, 500],
    );

    for (const name of listNodeNames(cluster, "server")) cluster.start(name);
    await cluster.waitUntilReady();
  });
});
