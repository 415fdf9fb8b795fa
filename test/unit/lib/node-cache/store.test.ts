import assert from "assert/strict";
import {
  atIndex,
  callScript,
  createRequest,
  delayed,
  FakeAgent,
  noLeader,
  useFakeNginx,
} from "../../../support/fakes/nginx";

const service = "/v1/health/service/orders";
const key = "/v1/kv/config/orders/data";
const folder = "/v1/kv/config/orders/?recurse";
const otherKey = "/v1/kv/config/billing/data";
const query = "/v1/query/orders/execute";
const paths = [service, key, folder, otherKey, query];

function deny(message: string): FakeAgent {
  return (_url, token) => (token === "anonymous" ? { status: 200 } : { status: 403, body: message });
}

describe("the cache's stored answers", () => {
  const nginx = useFakeNginx();

  async function storeAll(headers = {}): Promise<void> {
    nginx.local = atIndex(5, "stored");
    for (const path of paths) await nginx.send(path, { headers });
  }

  /** @returns the paths that get no stored answer in an outage */
  async function listForgotten(headers = {}): Promise<string[]> {
    nginx.setAgents(noLeader);

    const forgotten: string[] = [];
    for (const path of paths) {
      if ((await nginx.send(path, { headers })) !== "200 stored (stale)") forgotten.push(path);
    }
    return forgotten;
  }

  async function write(method: string, path: string, { body = "", status = 200 } = {}): Promise<void> {
    const request = await nginx.route(path, { method, body });
    if (request.location === "@write") callScript("handlers", "recordWrite", { ...request, status });
  }

  for (const header of ["X-Consul-Token", "Authorization", "X-Consul-Namespace", "X-Consul-Partition"]) {
    it(`are served only to the ${header} that obtained them`, async () => {
      await storeAll({ [header]: "owner" });

      assert.deepEqual(await listForgotten({ [header]: "owner" }), []);
      assert.deepEqual(await listForgotten({ [header]: "stranger" }), paths);
      assert.deepEqual(await listForgotten(), paths);
    });
  }

  it("are served only to the token in the query that obtained them", async () => {
    for (const token of ["owner", "not%20movable"]) {
      nginx.local = atIndex(5, "stored");
      await nginx.send(`${service}?token=${token}`);

      nginx.local = noLeader;
      assert.equal(await nginx.send(`${service}?token=${token}`), "200 stored (stale)");
      assert.equal(await nginx.send(`${service}?token=${token}2`), "500 No cluster leader");
    }
  });

  it("are not served to a request that limits their age or selects other data", async () => {
    await storeAll();
    nginx.local = noLeader;

    for (const parameter of ["consistent", "leader", "max_stale=1s", "hash=a", "passing", "dc=other"]) {
      assert.equal(await nginx.send(`${service}?${parameter}`), "500 No cluster leader", parameter);
    }
    for (const limit of ["no-cache", "max-age=1", "must-revalidate"]) {
      assert.deepEqual(await listForgotten({ "Cache-Control": limit }), paths);
    }
  });

  it("do not give a follower's answer to a plain read of a key", async () => {
    nginx.local = atIndex(5, "follower");
    await nginx.send(`${key}?stale`);

    nginx.local = noLeader;
    assert.equal(await nginx.send(key), "500 No cluster leader");
  });

  it("expire at the maximum age, however often they are served", async () => {
    await storeAll();
    await nginx.advance(3_590_000);
    assert.deepEqual(await listForgotten(), []);

    await nginx.advance(11_000);
    assert.deepEqual(await listForgotten(), paths);
  });

  const unstorable = {
    "a held lock": '[{"Session": "a"}]',
    "a free lock": '[{"Flags": 3304740253564472344}]',
    "a semaphore": '[{"Flags": 16210313421097356768}]',
    "more than 1 MiB": "x".repeat(1024 * 1024 + 1),
  };
  for (const [name, body] of Object.entries(unstorable)) {
    it(`are dropped for an answer with ${name}`, async () => {
      await storeAll();
      nginx.local = atIndex(6, body);
      await nginx.send(key);

      nginx.local = noLeader;
      assert.doesNotMatch(await nginx.send(key), /^200/);
    });
  }

  it("are forgotten for a path that the leader denies, and for a token that it does not know", async () => {
    await storeAll();

    nginx.local = deny("Permission denied");
    assert.equal(await nginx.send(key), "403 Permission denied");
    assert.deepEqual(await listForgotten(), [key]);

    nginx.local = deny("ACL not found");
    await nginx.send(key);
    assert.deepEqual(await listForgotten(), paths);
  });

  it("are forgotten for a path whose list a policy has filtered", async () => {
    await storeAll();
    nginx.local = atIndex(5, "[]", { "X-Consul-Results-Filtered-By-ACLs": "true" });
    await nginx.send(`${service}?passing`);

    assert.deepEqual(await listForgotten(), [service]);
  });

  const transaction = (Verb: string, Key: string) => JSON.stringify([{ KV: { Verb, Key } }]);
  const writes = [
    { method: "PUT", path: key, forgotten: [key, folder] },
    { method: "DELETE", path: "/v1/kv/config/orders/other", forgotten: [folder] },
    { method: "DELETE", path: "/v1/kv/config/bill?recurse", forgotten: [otherKey] },
    { method: "DELETE", path: "/v1/kv/?recurse", forgotten: [key, folder, otherKey] },
    { method: "PUT", path: "/v1/kv/locks/a", forgotten: [] },
    { method: "PUT", path: "/v1/query/id", forgotten: [query] },
    { method: "PUT", path: "/v1/txn", body: transaction("set", "config/billing/data"), forgotten: [otherKey] },
    { method: "PUT", path: "/v1/txn", body: transaction("delete-tree", "config/o"), forgotten: [key, folder] },
    { method: "PUT", path: "/v1/txn", body: transaction("get", "config/billing/data"), forgotten: [] },
    { method: "PUT", path: "/v1/txn", body: "unreadable", forgotten: [key, folder, otherKey] },
  ];
  for (const { method, path, body = "", forgotten } of writes) {
    it(`are forgotten if ${method} ${path} ${body} changes them`, async () => {
      await storeAll();
      await write(method, path, { body });

      assert.deepEqual(await listForgotten(), forgotten);
    });
  }

  it("survive a write that fails, unless it may have reached the agent", async () => {
    await storeAll();
    await write("PUT", key, { status: 500 });
    const request = await nginx.route(key, { method: "PUT" });

    request.variables.upstream_bytes_sent = "0";
    callScript("handlers", "close", request);
    assert.deepEqual(await listForgotten(), []);

    request.variables.upstream_bytes_sent = "120";
    callScript("handlers", "close", request);
    assert.deepEqual(await listForgotten(), [key, folder]);
  });

  it("are forgotten after a restore, but not after a snapshot is saved", async () => {
    await storeAll();

    callScript("handlers", "recordRestore", { ...createRequest("/v1/snapshot"), status: 200 });
    assert.deepEqual(await listForgotten(), []);

    callScript("handlers", "recordRestore", { ...createRequest("/v1/snapshot", { method: "PUT" }), status: 200 });
    assert.deepEqual(await listForgotten(), paths);
  });

  it("are not replaced by a server's copy after a write through the cache", async () => {
    await storeAll();
    await write("PUT", key);
    nginx.setAgents((url, token) => (url.endsWith("stale") ? atIndex(5, "before") : noLeader)(url, token));

    assert.equal(await nginx.send(folder), "@close");
  });

  it("are not replaced by a slow read that started earlier", async () => {
    nginx.local = delayed(500, atIndex(5, "earlier"));
    const slowRead = callScript("handlers", "route", createRequest(service));
    nginx.local = atIndex(5, "later");
    await nginx.send(service);
    await nginx.waitFor(slowRead);

    nginx.local = noLeader;
    assert.equal(await nginx.send(service), "200 later (stale)");
  });

  it("do not come back with a slow read that started before a write", async () => {
    nginx.local = delayed(500, atIndex(5, "stored"));
    const slowRead = callScript("handlers", "route", createRequest(key));
    await write("PUT", key);
    await nginx.waitFor(slowRead);

    assert.deepEqual(await listForgotten(), paths);
  });
});
