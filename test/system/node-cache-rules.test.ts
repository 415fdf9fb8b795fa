import assert from "assert/strict";
import { randomBytes, randomUUID } from "crypto";
import { once, setMaxListeners } from "events";
import fc from "fast-check";
import { createServer, IncomingMessage, RequestListener, Server, ServerResponse } from "http";
import { setTimeout as sleep } from "timers/promises";
import { ports } from "../../lib/consul/config/node-config";
import { eventually } from "../support/harness/health";
import { reservePrefix } from "../support/local/addresses";
import { requireMachines } from "../support/system/machines-available";
import { callCache, Reply, RunningCache, startCache } from "../support/system/node-cache";

const prefix = reservePrefix();

const hostIp = `${prefix}.1`;
const config = { anyAgentIp: `${prefix}.2`, maxAgeSeconds: 3600, keyPrefixes: ["config/", '配置 "$a",+/'] };
const lookup = "/v1/health/service/orders?passing";
const call = callCache.bind(undefined, hostIp);
const put = (path: string, options = {}) => call(`/v1/${path}`, { method: "PUT", body: "{}", ...options });
const register = "agent/service/register";
const closed = { code: "ECONNRESET" };

function reply(status: number, body: string | Buffer = "", headers = {}): RequestListener {
  return (_request, response) => response.writeHead(status, headers).end(body);
}
const noLeader = reply(500, "No cluster leader");
const hang: RequestListener = () => undefined;
const atIndex = (index: number, body: string, status = 200) => reply(status, body, { "X-Consul-Index": index });
const read = async (path: string) => String((await call(path)).body);

function byConsistency(defaultMode: RequestListener, consistent: RequestListener): RequestListener {
  return (request, response) => (request.url?.endsWith("consistent") ? consistent : defaultMode)(request, response);
}

/** Servers that are replaying their log fail a consistent read, unless they deny its token first. */
function whileReplaying(answer: RequestListener): RequestListener {
  return byConsistency(answer, reply(500, "Not ready to serve consistent reads"));
}

/** Denies every token but the anonymous one. */
function deny(message: string, anonymous = reply(200, "[]")): RequestListener {
  return (request, response) =>
    (request.headers["x-consul-token"] === "anonymous" ? anonymous : reply(403, message))(request, response);
}

// node-cache.test.ts has real agents. These are scripted, to fail at an exact point of a request.
describe("the node-local cache, in front of scripted agents", function () {
  let cache: RunningCache;
  let local: RequestListener;
  let other: RequestListener;
  const localAgent = createServer((request, response) => local(request, response));
  const otherAgent = createServer((request, response) => other(request, response));

  const listen = (agent: Server, address: string) => once(agent.listen(ports.http, address), "listening");
  const close = (agent: Server) => agent.close().closeAllConnections();

  /** Reads a path, then makes every agent fail. */
  async function readThenFail(path: string, answer = reply(200, "[]"), headers = {}): Promise<void> {
    local = answer;
    await eventually("the answer is old", async () => assert.ok(!(await call(path, { headers })).isStale));
    local = noLeader;
  }

  /** Resolves when the local agent receives a request, and leaves the response to the caller. */
  function holdRequest(): Promise<[IncomingMessage, ServerResponse]> {
    return new Promise((resolve) => (local = (...exchange) => resolve(exchange)));
  }

  /** Sends a registration that the agent dies on, and resolves when the cache probes the agent. */
  async function registerDuringRestart(options = {}): Promise<{ response: Promise<Reply>; finishRestart: () => void }> {
    const response = put(register, options);
    const [request] = await holdRequest();
    request.socket.destroy();

    const [, probe] = await holdRequest();
    local = noLeader;
    return { response, finishRestart: () => void probe.end() };
  }

  before(function () {
    return requireMachines(this);
  });
  beforeEach(async () => {
    local = other = noLeader;
    await Promise.all([listen(localAgent, hostIp), listen(otherAgent, config.anyAgentIp)]);
    cache = await startCache(hostIp, config);
  });
  afterEach(async () => {
    await cache.stop();
    [localAgent, otherAgent].forEach(close);
    assert.equal(
      cache.readLog().replace(/.*js vm init.*\n|a read of "config\/hidden\/" .*\n/g, ""),
      "",
      "nginx must log neither a request, which may hold a token, nor a crash",
    );
  });

  it("serves the stored status, headers and bytes, marks them and counts them", async () => {
    const value = randomBytes(300_000);
    const path = `/v1/kv/${encodeURI(config.keyPrefixes[1] ?? "")}key?raw`;
    await readThenFail(path, reply(200, value, { "X-Consul-Index": "7", "Content-Type": "text/x-value" }));
    await readThenFail("/v1/kv/config/missing", reply(404));

    const { status, body, headers, isStale } = await call(path);
    assert.deepEqual(
      [status, isStale, headers["x-consul-index"], headers["content-type"]],
      [200, true, "7", "text/x-value"],
    );
    assert.ok(body.equals(value) && Number(headers.age) >= 0);
    const missing = await call("/v1/kv/config/missing");
    assert.deepEqual([missing.status, missing.body.length], [404, 0]);
    assert.equal(String((await call(lookup)).body), "No cluster leader");
    assert.match(String((await call("/metrics")).body), /"local"} 2\n.*"other"} 0\n.*"stale"} 2\n.*"failed"} 1\n/);
  });

  it("never serves an old answer to a consistent query or a watch of a key, for a session or for another key", async () => {
    const parameters = ["consistent", "leader", "max_stale=1s"].flatMap((text) => [text, `${text}&index=5`]);
    const keys = ["kv/config/a?index=5", "kv/locks/a", "kv/config/../locks/a", "kv/?recurse"];
    const paths = [...keys, "session/list", "agent/services"];
    for (const path of [...parameters.map((text) => `${lookup}&${text}`), ...paths.map((text) => `/v1/${text}`)]) {
      await readThenFail(path);
      assert.equal((await call(path)).status, 500, path);
    }
    assert.equal((await call(lookup, { headers: { "Cache-Control": "max-age=1" } })).status, 500);
  });

  it("reads a query as a URL parser does, however it is escaped and ordered", async () => {
    const name = fc.constantFrom("consistent", "index", "indexes", "tag", "stale", "wait");
    const escapeFirst = (text: string) => `%${text.charCodeAt(0).toString(16)}${text.slice(1)}`;
    const value = fc.oneof(fc.constantFrom("", "0", "7", "&consistent", "?index=1"), fc.string({ unit: "grapheme" }));
    const parameter = fc.tuple(fc.oneof(name, name.map(escapeFirst)), value.map(encodeURIComponent));

    const property = fc.property(fc.array(parameter, { maxLength: 3 }), async (parameters) => {
      const query = parameters.map((parts) => parts.join("=")).join("&");
      const parsed = new URLSearchParams(query);
      const mustBeCurrent = parsed.has("consistent") || parsed.getAll("index").some((index) => !/^0?$/.test(index));

      await readThenFail(`/v1/kv/config/a?${query}`);
      assert.equal((await call(`/v1/kv/config/a?${query}`)).isStale, !mustBeCurrent);
    });
    await fc.assert(property, { seed: 1, numRuns: 50 });
  });

  it("serves an answer only to the token that obtained it, however that is sent", async () => {
    const spellings = [
      (token: string) => ({ path: lookup, headers: { "X-Consul-Token": token } }),
      (token: string) => ({ path: lookup, headers: { Authorization: `Bearer ${token}` } }),
      (token: string) => ({ path: `${lookup}&token=${token}`, headers: {} }),
    ];
    for (const spell of spellings) {
      const [owner, stranger] = [spell(randomUUID()), spell(randomUUID())];
      await readThenFail(owner.path, undefined, owner.headers);

      const replies = await Promise.all([call(owner.path, owner), call(stranger.path, stranger), call(lookup)]);
      assert.deepEqual(
        replies.map(({ status }) => status),
        [200, 500, 500],
      );
    }
  });

  it("moves a token from the query to the header, on every route", async () => {
    const received: object[] = [];
    const record: RequestListener = ({ url, headers }, response) => {
      received.push({ url, token: headers["x-consul-token"] });
      response.end();
    };
    const send = async (method: string, path: string) => {
      await call(`/v1/${path}?token=secret&dc=a%20b`, { method });
      assert.deepEqual(received.splice(0), [{ url: `/v1/${path}?dc=a%20b`, token: "secret" }], `${method} ${path}`);
    };

    local = record;
    for (const path of ["agent/self", "catalog/services", "kv/a/..%2F%61//b", "snapshot"]) await send("GET", path);
    for (const path of [register, "agent/check/pass/a", "kv/config/a", "snapshot"]) await send("PUT", path);

    other = record;
    for (local of [record, noLeader]) {
      await call("/v1/catalog/nodes?index=5&token=secret");
      assert.deepEqual(received.splice(0), [{ url: "/v1/catalog/nodes?index=5", token: "secret" }]);
    }
    await send("GET", "catalog/nodes");
  });

  it("never turns a parameter into another token or header, however it is escaped", async () => {
    local = ({ url = "", headers }, response) => {
      const parameter = new URLSearchParams(url.split("?")[1]).get("token") ?? "";
      const token = parameter === "" ? headers["x-consul-token"] : parameter;
      response.end(JSON.stringify({ token, injected: headers.injected }));
    };
    const piece = fc.oneof(
      fc.constantFrom("a", "=", "+", "%20", "%25", "%2b", "%00", "%7F", "%0D%0AInjected:1", "$args", "&token=b"),
      fc.string({ unit: "grapheme", maxLength: 2 }).map(encodeURIComponent),
    );
    const name = fc.constantFrom("token", "%74oken", "Token");

    const property = fc.property(name, fc.array(piece, { maxLength: 3 }), async (name, pieces) => {
      const query = `${name}=${pieces.join("")}`;
      const parameter = new URLSearchParams(query).get("token") ?? "";

      for (const path of ["agent/self", "catalog/services"]) {
        const { body } = await call(`/v1/${path}?${query}`, { headers: { "X-Consul-Token": "header" } });
        assert.deepEqual(JSON.parse(String(body)), { token: parameter === "" ? "header" : parameter });
      }
    });
    await fc.assert(property, { seed: 1, numRuns: 100 });
  });

  it("polls for a watch that another agent rejects at its connection limit", async () => {
    close(localAgent);
    other = (request, response) => (request.url?.includes("index") ? reply(429) : atIndex(6, "new"))(request, response);

    const { status, body, headers } = await call(`${lookup}&index=5`);

    assert.deepEqual([status, String(body), headers["x-consul-index"]], [200, "new", "6"]);
  });

  describe("with a watch of health or the catalog, while no agent can answer", () => {
    const paths = [lookup, "/v1/health/state/any?", "/v1/catalog/services?stale", "/v1/catalog/service/orders?tag=a"];
    const disconnect: RequestListener = ({ socket }) => socket.destroy();

    it("repeats the last answer after a pause, however the agents fail", async () => {
      const failures = [noLeader, reply(503), reply(429), disconnect];
      for (const path of paths) await readThenFail(path, atIndex(5, "last"));
      local = disconnect;
      other = (request, response) =>
        failures[paths.findIndex((path) => request.url?.startsWith(path.replace(/\?.*/, "")))]?.(request, response);

      const watches = paths.map(async (path) => {
        const startedAt = performance.now();
        const { status, body, headers, isStale } = await call(`${path}&index=5&wait=60s`);
        const hasPaused = performance.now() - startedAt > 900;
        return { status, body: String(body), index: headers["x-consul-index"], isStale, hasPaused };
      });

      const expected = { status: 200, body: "last", index: "5", isStale: true, hasPaused: true };
      for (const result of await Promise.all(watches)) assert.deepEqual(result, expected);
    });

    it("does not give an answer that is older than the client's", async () => {
      await readThenFail(lookup, atIndex(5, "older"));

      assert.equal((await call(`${lookup}&index=6`)).status, 500);
    });
  });

  it("stops serving an answer at its maximum age, however often it is read", async () => {
    await cache.stop();
    cache = await startCache(hostIp, { ...config, maxAgeSeconds: 2 });
    await readThenFail(lookup);

    await eventually("the answer has not expired", async () => assert.equal((await call(lookup)).status, 500), 30);
  });

  it("passes on an answer that is too large to store, and forgets the previous one", async () => {
    await readThenFail(lookup);
    const large = randomBytes(5_000_000);
    local = reply(200, large);
    assert.ok((await call(`${lookup}&consistent`)).body.equals(large));

    local = noLeader;
    assert.equal((await call(lookup)).status, 500);
  });

  it("does not store a truncated answer", async () => {
    await readThenFail(lookup);
    local = (_request, response) => response.write("[{", () => response.destroy());
    await assert.rejects(call(`${lookup}&consistent`));
    await assert.rejects(call(`${lookup}&index=5`));

    local = noLeader;
    assert.equal(String((await call(lookup)).body), "[]");
  });

  it("does not let a slow success undo a denial", async () => {
    const held = holdRequest();
    const slow = call(`${lookup}&consistent`);
    const [, response] = await held;
    await sleep(50);
    await readThenFail(lookup, deny("Permission denied"));
    response.end("[]");
    await slow;

    assert.equal((await call(lookup)).status, 500);
  });

  it("never serves the value from before a write that it passed on, and keeps the other answers", async () => {
    const transaction = (KV: object) => JSON.stringify([{ KV }, { KV: { Verb: "get", Key: "config/b" } }]);
    const writes = [
      ["PUT", "kv/config/a/key"],
      ["PUT", "kv/config%2F%61/key?cas=3&dc=dc1"],
      ["DELETE", "kv/config/a/key"],
      ["DELETE", "kv/config/a/k?recurse"],
      ["PUT", "txn", transaction({ Verb: "set", Key: "config/a/key" })],
      ["PUT", "txn", transaction({ verb: "delete-tree", key: "config/a" })],
    ] as const;
    const changed = ["a/key", "a/key?raw", "a/key?token=another", "?keys"];
    const unchanged = ["b", "b?recurse", ""];

    for (const [method, path, body] of writes) {
      for (const key of [...changed, "a?recurse", ...unchanged]) await readThenFail(`/v1/kv/config/${key}`);
      await put(path, { method, body });
      assert.ok((await call("/v1/kv/config/a/key")).isStale, "a write that fails changes nothing");

      local = reply(200, "true");
      await put(path, { method, body });
      local = noLeader;
      for (const key of changed) assert.equal((await call(`/v1/kv/config/${key}`)).status, 500, `${path}, ${key}`);
      await assert.rejects(call("/v1/kv/config/a?recurse"), closed, path);
      for (const key of unchanged) assert.ok((await call(`/v1/kv/config/${key}`)).isStale, `${path}, ${key}`);
    }
  });

  it("forgets what a restore, a large transaction or a changed query may have replaced", async () => {
    const large = JSON.stringify([{ KV: { Verb: "set", Key: "config/a", Value: "A".repeat(100_000) } }]);
    for (const [path, write, options] of [
      [lookup, "snapshot", {}],
      ["/v1/kv/config/a", "txn", { body: large }],
      ["/v1/kv/config/a", "kv/?recurse", { method: "DELETE" }],
      ["/v1/query/orders/execute", `query/${randomUUID()}`, {}],
    ] as const) {
      await readThenFail(path);
      assert.ok((await call(path)).isStale, path);
      local = (request, response) => request.resume().on("end", () => response.end());
      await put(write, options);

      local = noLeader;
      assert.equal((await call(path)).status, 500, write);
    }
  });

  it("does not let a slow read undo a write", async () => {
    for (const query of ["", "?index=5"]) {
      const slow = call(`/v1/kv/config/a${query}`);
      const [, response] = await holdRequest();
      local = reply(200, "true");
      await put("kv/config/a");
      response.end("old");
      await slow;

      local = noLeader;
      assert.equal((await call("/v1/kv/config/a")).status, 500);
    }
  });

  describe("with keys that are not stored, while there is no leader", () => {
    const folder = "/v1/kv/config/orders/?recurse";
    const copy = (body: string, ageMs = 9000) =>
      reply(200, body, { "X-Consul-Index": 5, "X-Consul-LastContact": ageMs, "Content-Length": body.length });

    function survivor(stale = copy("copy")): RequestListener {
      return (request, response) => (request.url?.endsWith("stale") ? stale : noLeader)(request, response);
    }

    it("serves a server's copy with its age, past dead servers and through either agent", async () => {
      let deadServers = 4;
      local = survivor((...exchange) =>
        (deadServers-- > 0 ? reply(500, "connection refused") : copy("copy"))(...exchange),
      );
      const { body, headers, isStale } = await call(folder);
      assert.deepEqual({ body: String(body), age: headers.age, isStale }, { body: "copy", age: "9", isStale: true });

      close(localAgent);
      other = survivor();
      assert.equal(await read(folder), "copy");
    });

    it("gives the error to a watch, a read that limits its age, and a read of a lock or another key", async () => {
      const lock = "/v1/kv/config/job/?recurse";
      await readThenFail(lock, reply(200, '[{ "Session": "a" }]'));
      local = other = survivor();

      const limited = ["index=4", "consistent", "leader", "max_stale=1s"].map((text) => `${folder}&${text}`);
      for (const path of [...limited, lock, "/v1/kv/locks/?recurse"]) {
        assert.equal((await call(path)).status, 500, path);
      }
    });

    it("closes the connection for a folder or a file without a usable copy, because Spring ignores an error status", async () => {
      const denial = reply(403, "ACL not found");
      const forKeysOnly =
        (listener: RequestListener): RequestListener =>
        (request, response) =>
          (request.url?.startsWith("/v1/kv/") ? listener : noLeader)(request, response);
      const unusable = [denial, copy("expired", 3_600_001), copy('[{ "Session": "a" }]'), copy("x".repeat(2_000_000))];

      for (local of [
        noLeader,
        forKeysOnly(reply(429)),
        forKeysOnly(denial),
        ...unusable.map((stale) => survivor(stale)),
      ]) {
        for (const path of [folder, "/v1/kv/config/orders.yml"]) await assert.rejects(call(path), closed, path);
      }

      await readThenFail(folder, reply(200, "x".repeat(2_000_000)));
      await assert.rejects(call(folder), closed);
    });

    it("serves no copy after a write through the cache, or after the leader's denial", async () => {
      local = reply(200, "true");
      await put("kv/config/orders/data");
      const denied = "/v1/kv/config/secret/?recurse";
      local = deny("Permission denied");
      assert.equal((await call(denied)).status, 403);

      local = other = survivor();
      for (const path of [folder, denied]) await assert.rejects(call(path), closed, path);
    });
  });

  describe("with a new leader that has not applied a write", () => {
    const key = "/v1/kv/config/a";
    const folder = "/v1/kv/config/a/?recurse";
    const newLeader = byConsistency(atIndex(5, "", 404), atIndex(6, "new"));

    it("reads keys, lists and watches consistently, through either agent and whatever is stored", async () => {
      const queries = [
        "",
        "?raw",
        "?keys",
        "?leader",
        "?cached",
        "?index=1",
        "/?recurse",
        "/?recurse&wait=55s&index=5",
      ];
      for (const path of queries.map((query) => key + query)) {
        for ([local, other] of [[newLeader, noLeader] as const, [noLeader, newLeader] as const]) {
          assert.equal(await read(path), "new", path);
        }
      }
    });

    it("keeps the wait and the index of a watch, and the mode of a stale read or of another key", async () => {
      local = ({ url }, response) => response.end(url);

      assert.equal(await read(`${folder}&cached&wait=55s&index=5`), `${folder}&wait=55s&index=5&consistent`);
      for (const path of [`${key}?stale`, `${key}?stale&index=5`, "/v1/kv/locks/a", `${key}?consistent`]) {
        assert.equal(await read(path), path);
      }
    });

    it("reads a list consistently if it is too large to store", async () => {
      local = byConsistency(reply(404), reply(200, "x".repeat(2_000_000)));

      for (let count = 0; count < 2; count++) assert.equal((await read(folder)).length, 2_000_000);
    });

    it("confirms a list that lacks keys because of a policy that the leader had yet to replay", async () => {
      const replies = [reply(404, "", { "X-Consul-Results-Filtered-By-ACLs": "true" }), reply(200), reply(200, "new")];
      local = (...exchange) => replies.shift()?.(...exchange);

      assert.equal(await read(folder), "new");
    });
  });

  it("closes the connection for a folder that ACLs hide, also through the proxy, and logs it without the token", async () => {
    const path = "/v1/kv/config/hidden/?recurse&token=secret";
    const filtered = reply(404, "", { "X-Consul-Results-Filtered-By-ACLs": "true" });
    const hide: RequestListener = (request, response) =>
      (request.url?.startsWith("/v1/kv/") ? filtered : reply(200))(request, response);

    // Only the proxy sets this header.
    const viaProxy: RequestListener = (request, response) =>
      (request.headers["x-forwarded-for"] ? hide : reply(429))(request, response);
    local = (request, response) => (request.url?.startsWith("/v1/kv/") ? viaProxy : noLeader)(request, response);
    await assert.rejects(call(path), closed);
    local = hide;
    await assert.rejects(call(path), closed);

    await eventually("the folder is not logged", () => assert.equal(cache.readLog().match(/hidden/g)?.length, 2));
    assert.doesNotMatch(cache.readLog(), /secret/);
  });

  it("gives its index 2 only to the client that got an old folder, and only once", async () => {
    const folder = "/v1/kv/config/orders/?recurse";
    const watch = async (localAddress: string) =>
      (await call(`${folder}&index=5`, { localAddress })).headers["x-consul-index"];
    await readThenFail(folder, atIndex(5, "old"));
    assert.ok((await call(folder, { localAddress: `${prefix}.101` })).isStale);

    local = atIndex(9, "new");
    const indexes = [await watch(`${prefix}.102`), await watch(`${prefix}.101`), await watch(`${prefix}.101`)];

    assert.deepEqual(indexes, ["9", "2", "9"]);
  });

  describe("with keys that were changed elsewhere, while there is no leader", () => {
    const key = "/v1/kv/config/orders/data";
    const folder = "/v1/kv/config/orders/?recurse";
    const copy = (index: number, body: string, status = 200) =>
      reply(status, body, { "X-Consul-Index": index, "X-Consul-LastContact": 900 });

    interface Servers {
      /** The status of each in gossip: 1 is alive, 3 has left, and 4 has failed. */
      readonly statuses: readonly number[];
      readonly stale: RequestListener;
    }

    function withServers({ statuses, stale }: Servers): RequestListener {
      const members = statuses.map((Status) => ({ Status, Tags: { role: "consul", expect: "3" } }));
      const agents = Array.from({ length: 5 }, () => ({ Status: 1, Tags: { role: "node" } }));

      return (request, response) => {
        const { url = "" } = request;
        if (url.includes("/status/leader")) response.end('""');
        else if (url.includes("/agent/members")) response.end(JSON.stringify([...members, ...agents]));
        else (url.endsWith("stale") ? stale : noLeader)(request, response);
      };
    }
    const withoutQuorum = (stale: RequestListener) => withServers({ statuses: [1, 4, 4], stale });

    /** Elects a leader after the cache would have given an old answer. @returns the bodies */
    async function readDuringElection(paths: readonly string[]): Promise<string[]> {
      const bodies = Promise.all(paths.map(read));
      await sleep(1500);
      local = other = atIndex(9, "new");
      return bodies;
    }

    it("waits for an election instead of reporting a key as missing, from the store or from a follower", async () => {
      const stored = [folder, "/v1/kv/config/?keys", key];
      for (const path of stored) await readThenFail(path, path === key ? atIndex(5, "", 404) : atIndex(5, "old"));
      local = other = withServers({ statuses: [1, 1, 4, 3, 3], stale: copy(5, "", 404) });

      const bodies = await readDuringElection([...stored, "/v1/kv/config/new/?recurse", "/v1/kv/config/new.yml"]);

      assert.deepEqual(new Set(bodies), new Set(["new"]));
    });

    it("gives a stored key that exists without waiting for the election", async () => {
      await readThenFail(key, atIndex(5, "old"));
      local = other = withServers({ statuses: [1, 1, 4], stale: copy(6, "copy") });

      assert.equal(await read(key), "copy");
    });

    it("gives the error for an unknown datacenter at once", async () => {
      const inElection = withServers({ statuses: [1, 1, 4], stale: noLeader });
      const noPath = reply(500, "No path to datacenter");
      local = other = (request, response) => (request.url?.includes("dc=") ? noPath : inElection)(request, response);

      assert.deepEqual(await readDuringElection([`${key}?dc=typo`]), ["No path to datacenter"]);
    });

    it("holds a burst of reads within its memory limit until it stops waiting", async () => {
      await readThenFail(folder, atIndex(5, "old"));
      local = other = withServers({ statuses: [1, 1, 1], stale: copy(5, "old") });

      const results = await Promise.allSettled(Array.from({ length: 400 }, () => read(folder)));

      assert.equal(results.filter(({ status }) => status === "fulfilled").length, 400);
      assert.ok(cache.readPeakMemory() < 512 - 64, `${cache.readPeakMemory()} MiB leave no room for the store`);
    });

    it("gives the newest of its answer and both agents' copies without quorum, and keeps it", async () => {
      for (const path of [key, folder]) {
        await readThenFail(path, atIndex(5, "stored"));
        local = other = withoutQuorum(copy(4, "behind"));
        assert.equal(await read(path), "stored");

        [local, other] = [withoutQuorum(copy(6, "newer")), withoutQuorum(copy(7, "newest"))];
        assert.equal(await read(path), "newest");

        local = other = withoutQuorum(copy(8, "", 404));
        assert.equal((await call(path)).status, 404);

        local = other = noLeader;
        const { status, isStale } = await call(path);
        assert.deepEqual({ status, isStale }, { status: 404, isStale: true });
      }
    });

    it("takes a list with a lower index from a server that has forgotten a deleted key", async () => {
      await readThenFail(folder, atIndex(5, "with the deleted key"));
      local = other = withoutQuorum((request, response) =>
        (request.url?.startsWith(folder) ? copy(4, "without it") : copy(6, "", 404))(request, response),
      );

      assert.equal(await read(folder), "without it");
    });
  });

  for (const seconds of [2, 4]) {
    it(`catches up with agents that take ${seconds} s, without doubling their load`, async () => {
      await readThenFail(lookup);
      let received = 0;
      local = other = (_request, response) => {
        received++;
        setTimeout(() => response.end("new"), seconds * 1000);
      };
      await eventually("the answer is old", async () => assert.equal(await read(lookup), "new"), 30);

      received = 0;
      const bodies = await Promise.all(Array.from({ length: 20 }, () => read(lookup)));
      assert.deepEqual(new Set(bodies), new Set(["new"]));
      assert.ok(received < 30, `${received} requests`);
    });
  }

  it("sends few lookups to a hung agent, and returns to it when it recovers", async () => {
    await readThenFail(lookup);
    let received = 0;
    local = () => received++;
    other = reply(200, "other");
    await eventually("no other agent has answered", async () => assert.equal(await read(lookup), "other"));
    for (let count = 0; count < 20; count++) assert.equal(await read(lookup), "other");
    assert.ok(received < 10, `${received} lookups waited`);

    local = reply(200, "local");
    await eventually("the agent is not used", async () => assert.equal(await read(lookup), "local"), 30);
  });

  it("waits for a slow agent if it has nothing stored", async () => {
    other = hang;
    local = (_request, response) => setTimeout(() => response.end("late"), 4000);

    assert.equal(await read(lookup), "late");
  });

  it("sends prepared queries, watches and large lookups to another agent, but not the watch of a lock", async () => {
    await readThenFail("/v1/kv/config/leader", reply(200, '[{ "Session": "a" }]'));
    const large = "x".repeat(2_000_000);
    other = reply(200, large, { "Content-Length": large.length });
    close(localAgent);

    for (const path of ["/v1/query/orders/execute", lookup, lookup, "/v1/kv/config/a?index=5"]) {
      assert.equal((await read(path)).length, large.length, path);
    }
    await assert.rejects(call("/v1/kv/config/leader?index=5"), closed);
  });

  it("gets an empty answer, such as that for a missing key, from another agent", async () => {
    close(localAgent);

    for (const headers of [{ "Content-Length": 0 }, {}]) {
      other = (request, response) => reply(request.url?.includes("/kv/") ? 404 : 200, "", headers)(request, response);
      const { status, isStale } = await call("/v1/kv/config/application/?recurse");
      assert.deepEqual([status, isStale], [404, false]);
    }
  });

  it("keeps its newer answer while the servers replay their log", async () => {
    const pastAnswers = [
      whileReplaying(atIndex(3, "[]")),
      whileReplaying(atIndex(3, "", 404)),
      deny("ACL not found", noLeader),
      reply(403, "ACL not found"),
    ];
    for (const past of pastAnswers) {
      await readThenFail(lookup, atIndex(9, "newer"));
      local = other = past;
      await call("/v1/catalog/services");

      for (const path of [`${lookup}&index=9`, lookup]) {
        const { status, body, headers, isStale } = await call(path);
        assert.deepEqual([status, String(body), headers["x-consul-index"], isStale], [200, "newer", "9", true]);
      }
    }
  });

  it("follows a lower index that the leader confirms: a lookup at once, and a watch in its next round", async () => {
    await readThenFail(lookup, atIndex(9, "old cluster"));
    local = atIndex(5, "rebuilt");
    assert.equal(await read(lookup), "rebuilt");

    local = atIndex(3, "rebuilt again");
    await call(`${lookup}&index=5`);
    assert.equal(await read(`${lookup}&index=5`), "rebuilt again");

    local = noLeader;
    assert.equal(await read(lookup), "rebuilt again");
  });

  it("evicts the oldest answers to keep its memory bounded", async () => {
    for (let index = 0; index < 900; index++) {
      await readThenFail(`/v1/catalog/service/${index}`, reply(200, "x".repeat(index % 5 === 4 ? 900_000 : 100)));
    }

    assert.equal((await call("/v1/catalog/service/0")).status, 500);
    assert.equal((await call("/v1/catalog/service/899")).body.length, 900_000);
    assert.ok(cache.readPeakMemory() < 128, `${cache.readPeakMemory()} MiB`);
  });

  it("closes the connection, and keeps nothing for later, while the agent is down", async () => {
    other = reply(200, "from another agent");
    close(localAgent);

    const reads = ["kv/locks/a?index=5", "kv/config/lock?consistent&index=5", "session/list", "agent/self", "snapshot"];
    const writes = ["kv/config/a", "txn", "session/renew/a", "agent/service/deregister/a", "agent/check/pass/a"];
    for (const path of reads) await assert.rejects(call(`/v1/${path}`), closed, path);
    for (const path of writes) await assert.rejects(put(path), closed, path);

    close(otherAgent);
    for (const path of [lookup, `${lookup}&index=5`]) await assert.rejects(call(path), closed, path);
  });

  it("closes the connection of a registration if the agent stays away, because Spring ignores an error status", async () => {
    close(localAgent);

    await assert.rejects(put(register), closed);
  });

  it("drops a waiting registration that a later change could overtake", async () => {
    for (const path of ["agent/service/deregister/a", "agent/service/maintenance/a", "agent/check/fail/a", register]) {
      const { response, finishRestart } = await registerDuringRestart();
      const dropped = assert.rejects(response, closed, path);
      local = reply(200);
      assert.equal((await put(path)).status, 200);

      finishRestart();
      await dropped;
    }
  });

  it("repeats a waiting registration, and lets no change pass it on its way to the agent", async () => {
    const { response, finishRestart } = await registerDuringRestart();
    await put("agent/check/pass/b", { localAddress: `${prefix}.102` });
    const repeated = new Promise<ServerResponse>((resolve) => {
      local = (request, response) => (request.method === "PUT" ? resolve(response) : response.end());
    });
    finishRestart();

    const pending = await repeated;
    local = reply(200);
    await assert.rejects(put("agent/service/deregister/a"), closed);
    pending.end();

    assert.equal((await response).status, 200);
    assert.equal((await put("agent/service/deregister/a")).status, 200);
  });

  it("drops a waiting registration whose client has given up", async () => {
    const client = new AbortController();
    const { response, finishRestart } = await registerDuringRestart({ signal: client.signal });
    client.abort();
    await assert.rejects(response);

    const methods: unknown[] = [];
    local = (request, response) => response.end(String(methods.push(request.method)));
    finishRestart();
    await sleep(500);

    assert.ok(!methods.includes("PUT"));
    assert.equal((await put("agent/service/deregister/a")).status, 200);
  });

  it("does not repeat any other write that the agent died on", async () => {
    const held = holdRequest();
    const write = put("session/create");
    const [request] = await held;
    local = reply(200);
    request.socket.destroy();

    await assert.rejects(write, closed);
  });

  it("reports the denial of a registration only if the agent can reach a server", async () => {
    for (const status of [200, 403]) {
      const statuses = [403, 500, 200, status];
      local = (_request, response) => response.writeHead(statuses.shift() ?? 500).end();

      assert.equal((await put(register)).status, status);
    }
  });

  it("closes the agent's connection when a client cancels its blocking query", async () => {
    const held = holdRequest();
    const client = new AbortController();
    const query = call(`${lookup}&index=5`, { signal: client.signal });
    const [, response] = await held;
    client.abort();

    await Promise.all([assert.rejects(query), once(response, "close")]);
  });

  describe("with requests that arrive in bursts", () => {
    /** The worker finds all the requests at once, however fast this host is. */
    async function sendBurst(paths: readonly string[]): Promise<Reply[]> {
      process.kill(cache.workerPid, "SIGSTOP");
      const replies = Promise.all(paths.map((path) => call(path)));
      await sleep(1000);
      process.kill(cache.workerPid, "SIGCONT");
      return replies;
    }

    const summarize = (replies: readonly Reply[]) =>
      new Set(replies.map(({ status, body }) => `${status} ${String(body)}`));
    const services = Array.from({ length: 400 }, (_, number) => `/v1/health/service/${number}?passing`);

    for (const [kind, query] of [
      ["watch", "&index=5"],
      ["lookup", ""],
    ] as const) {
      it(`stores the answer to every ${kind}, and serves it in an outage`, async () => {
        local = atIndex(6, "new");
        await sendBurst(services.map((path) => path + query));

        local = noLeader;
        const watches = await sendBurst(services.map((path) => `${path}&index=6`));
        assert.deepEqual(summarize([...watches, ...(await sendBurst(services))]), new Set(["200 new"]));
      });
    }

    it("sends every lookup to another agent if the local agent hangs", async () => {
      const hasWaited = new Promise((resolve) => (local = () => void sleep(20_000).then(resolve)));
      other = reply(200, "other");

      const replies = await Promise.race([sendBurst(services).then(summarize), hasWaited]);

      assert.deepEqual(replies, new Set(["200 other"]));
    });

    it("keeps the token of every watch out of the agent's URL", async () => {
      local = ({ url }, response) => response.end(String(url?.includes("secret")));

      const replies = await sendBurst(services.map((path) => `${path}&index=5&token=secret`));

      assert.deepEqual(summarize(replies), new Set(["200 false"]));
    });

    for (const order of ["first", "last"] as const) {
      it(`keeps watches blocking after late answers, if the ${order} watch got the newest answer`, async () => {
        const held: ServerResponse[] = [];
        local = (_request, response) => held.push(response);
        const watches = Array.from({ length: 80 }, () => call(`${lookup}&index=5`));
        while (held.length < watches.length) await sleep(10);

        const newest = order === "first" ? held.shift() : held.pop();
        newest?.writeHead(200, { "X-Consul-Index": 7 }).end("new");
        await Promise.race(watches);
        for (const response of held) response.writeHead(200, { "X-Consul-Index": 6 }).end("late");
        assert.deepEqual(summarize(await Promise.all(watches)), new Set(["200 new"]));

        local = ({ url }, response) => response.writeHead(200, { "X-Consul-Index": 8 }).end(url);
        assert.equal(await read(`${lookup}&index=7`), `${lookup}&index=7`);
      });
    }
  });

  it("answers discovery from its store while it lacks CPU, but no key and no lookup that limits its age", async () => {
    local = atIndex(5, "[]");
    const protectedPaths = ["/v1/kv/config/a", "/v1/kv/config/a/?recurse", `${lookup}&consistent`, `${lookup}&index=1`];
    const paths = Array.from({ length: 40 }, () => [lookup, ...protectedPaths]).flat();

    /** Like a scheduler on a saturated node, however fast this host is. */
    async function starveWorker(until: AbortSignal): Promise<void> {
      while (!until.aborted) {
        process.kill(cache.workerPid, "SIGSTOP");
        await sleep(60);
        process.kill(cache.workerPid, "SIGCONT");
        await sleep(10);
      }
    }

    const end = new AbortController();
    const starving = starveWorker(end.signal);
    const old = new Set<string | undefined>();
    try {
      await eventually("no answer is old", async () => {
        const replies = await Promise.all(paths.map((path) => call(path)));
        for (const [at, { isStale }] of replies.entries()) if (isStale) old.add(paths[at]);
        assert.match(await read("/metrics"), /source="overload"\} [1-9][^]*overload_age_seconds \d/);
      });
    } finally {
      end.abort();
      await starving;
    }

    assert.deepEqual(old, new Set([lookup]));
    await eventually("the answer is still old", async () => assert.ok(!(await call(lookup)).isStale));
  });

  describe("with thousands of open requests", () => {
    let client: AbortController;
    const send = (path: string) => call(path, { signal: client.signal }).catch(() => undefined);

    /** Sends them in batches that fit into the accept queues. The agent holds them, and answers other requests. */
    async function holdRequests(path: string, count: number): Promise<{ replies: Promise<(Reply | undefined)[]> }> {
      let held = 0;
      local = (request, response) => (request.url === path ? held++ : response.end("[]"));

      const replies: Promise<Reply | undefined>[] = [];
      while (replies.length < count) {
        replies.push(...Array.from({ length: 50 }, () => send(path)));
        while (held < replies.length) await sleep(1);
      }
      return { replies: Promise.all(replies) };
    }

    function assertRoomForStore(): void {
      assert.ok(cache.readPeakMemory() < 512 - 64, `${cache.readPeakMemory()} MiB leave no room for the store`);
    }

    beforeEach(() => {
      client = new AbortController();
      setMaxListeners(0, client.signal);
    });
    afterEach(() => client.abort());

    it("holds 4,000 watches, and rejects more, but no lookup, heartbeat or probe", async () => {
      await holdRequests(`${lookup}&index=5`, 3950);

      const more = Array.from({ length: 100 }, () => send(`${lookup}&index=5`));
      const excess = await Promise.race([...more, sleep(20_000, undefined)]);
      const others = await Promise.all([call(lookup), put("agent/check/pass/orders"), call("/metrics")]);

      assert.equal(excess?.status, 429);
      assert.deepEqual(new Set(others.map(({ status }) => status)), new Set([200]));
      assertRoomForStore();
    });

    it("closes the connection of a read beyond 4,500, because Spring ignores an error status", async () => {
      await holdRequests("/v1/agent/self", 4450);
      for (let count = 0; count < 100; count++) void send("/v1/agent/self");

      await eventually("the read is accepted", () => assert.rejects(call("/v1/kv/config/?recurse"), closed), 30);
      assert.equal((await put("agent/check/pass/orders")).status, 200);
      assertRoomForStore();
    });

    it("answers 1,500 watches within its memory limit if all agents stop", async () => {
      await readThenFail(lookup, atIndex(5, "[]"));
      const { replies } = await holdRequests(`${lookup}&index=5`, 1500);

      [localAgent, otherAgent].forEach(close);

      assert.deepEqual(new Set((await replies).map((answer) => answer?.status)), new Set([200]));
      assertRoomForStore();
    });
  });

  it("sends a heartbeat once if the agent reads it and closes the connection", async () => {
    for (const path of ["pass", "warn", "fail", "update"].map((verb) => `agent/check/${verb}/orders`)) {
      const held: ServerResponse[] = [];
      local = (request, response) => request.resume().on("end", () => held.push(response));
      const concurrent = Array.from({ length: 8 }, () => put(path));
      while (held.length < concurrent.length) await sleep(10);
      for (const response of held) response.end();
      await Promise.all(concurrent);

      let received = 0;
      local = ({ socket }) => {
        received++;
        socket.destroy();
      };
      await assert.rejects(put(path), closed);
      assert.equal(received, 1, path);
    }
  });

  it("sends heartbeats over one connection", async () => {
    const sourcePorts = new Set<number | undefined>();
    local = (request, response) =>
      request.resume().on("end", () => response.end(String(sourcePorts.add(request.socket.remotePort).size)));

    for (let count = 0; count < 3; count++) assert.equal(String((await put("agent/check/pass/orders")).body), "1");
  });

  it("finishes open queries while its replacement takes over the port", async () => {
    const held = holdRequest();
    const query = call(`${lookup}&index=5`);
    const [, response] = await held;

    const old = cache;
    cache = await startCache(hostIp, config);
    const stopped = old.stop("SIGQUIT");
    await sleep(500);
    response.end("changed");

    assert.equal(String((await query).body), "changed");
    await stopped;
    assert.equal((await call("/metrics")).status, 200);
  });
});
