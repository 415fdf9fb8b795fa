import assert from "assert/strict";
import { mock } from "node:test";
import { atIndex, callScript, createRequest, delayed, useFakeNginx } from "../../../support/fakes/nginx";

const service = "/v1/health/service/orders";
const late = { turnMs: 50 };

describe("a cache that lacks CPU", () => {
  const nginx = useFakeNginx();

  beforeEach(() => mock.method(Math, "random", () => 0.5));

  /** Has four long turns of the event loop in each second. */
  async function overloadFor(durationMs: number): Promise<void> {
    for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += 250) {
      await nginx.send("/v1/catalog/nodes?index=1", late);
      await nginx.advance(250);
    }
  }

  /** The agent then gives another body with the same index. */
  async function store(...paths: string[]): Promise<void> {
    nginx.local = atIndex(5, "stored");
    for (const path of paths) await nginx.send(path);
    nginx.local = atIndex(5, "current");
    nginx.fetched = [];
  }

  function readMetrics(): string {
    const request = createRequest("/metrics");
    callScript("metrics", "send", request);
    return request.sentBody;
  }

  it("answers health and the catalog from its store, and counts that apart from an outage", async () => {
    const paths = [service, "/v1/catalog/services"];
    await store(...paths);
    await overloadFor(500);
    assert.doesNotMatch(readMetrics(), /overload_age/);

    for (const path of paths) assert.equal(await nginx.send(path), "200 stored (stale)");
    await nginx.advance(7000);

    assert.deepEqual(nginx.fetched, []);
    assert.match(readMetrics(), /"stale"} 0\n.*"failed"} 0\n.*"overload"} 2\n[^]*^\w+overload_age_seconds 7$/m);
  });

  it("asks the agent during short turns, and during a burst even if there was another one before", async () => {
    await store(service);

    for (const [turnMs, pauseMs] of [
      [49, 500],
      [49, 500],
      [50, 1000],
      [50, 249],
      [50, 1],
    ] as const) {
      assert.equal(await nginx.send(service, { turnMs }), "200 current");
      await nginx.advance(pauseMs);
    }
    assert.equal(await nginx.send(service, late), "200 current (stale)");
  });

  it("continues until no turn has taken 15 ms for 5 s", async () => {
    await overloadFor(500);
    await store(service);

    for (const turnMs of [15, 14]) {
      await nginx.advance(4000);
      assert.match(await nginx.send(service, { turnMs }), /stale/);
    }
    await nginx.advance(1000);
    assert.equal(await nginx.send(service), "200 current");
  });

  it("asks the agent for keys, prepared queries and watches", async () => {
    const keys = ["data", "?recurse", "data?stale"].map((query) => `/v1/kv/config/orders/${query}`);
    const paths = [...keys, "/v1/query/orders/execute"];
    await store(service, ...paths);
    await overloadFor(500);

    assert.equal(await nginx.send(`${service}?index=5`), "@watch");
    for (const path of paths) assert.equal(await nginx.send(path), "200 current", path);
  });

  it("asks the agent for a lookup that limits its age, and for a token that has no answer", async () => {
    await store(service);
    await overloadFor(500);

    assert.equal(await nginx.send(service, { headers: { "Cache-Control": "max-age=9" } }), "200 current");
    for (const query of ["consistent", "max_stale=9s", "token=other"]) {
      assert.equal(await nginx.send(`${service}?${query}`), "200 current", query);
    }
  });

  it("keeps an answer that it has sent from other tokens, and from a lookup that limits its age", async () => {
    const headers = { "X-Consul-Token": "first" };
    nginx.local = atIndex(5, "订单");
    await nginx.send(service, { headers });
    await overloadFor(500);
    for (let count = 0; count < 2; count++) assert.equal(await nginx.send(service, { headers }), "200 订单 (stale)");

    nginx.local = atIndex(5, "current");
    const others: Record<string, string>[] = [
      { "X-Consul-Token": "second" },
      { Authorization: "Bearer a" },
      { "Cache-Control": "no-cache" },
    ];
    for (const other of others) {
      assert.equal(await nginx.send(service, { headers: { ...headers, ...other } }), "200 current");
    }
  });

  it("stops sending an answer once the token has got a newer one, or has been denied", async () => {
    await store(service);
    await overloadFor(500);
    assert.equal(await nginx.send(service), "200 stored (stale)");

    nginx.local = atIndex(6, "newer");
    await nginx.send(`${service}?consistent`);
    assert.equal(await nginx.send(service), "200 newer (stale)");

    nginx.local = (url) => (url.includes("/consul?") ? { status: 200 } : { status: 403, body: "ACL not found" });
    await nginx.send("/v1/catalog/services");
    assert.equal(await nginx.send(service), "403 ACL not found");
  });

  it("asks the agent if ACLs have filtered the stored answer", async () => {
    nginx.local = atIndex(5, "[]", { "X-Consul-Results-Filtered-By-ACLs": "true" });
    await nginx.send(service);
    await overloadFor(500);
    nginx.local = atIndex(5, "current");

    assert.equal(await nginx.send(service), "200 current");
  });

  it("refreshes an answer of 1.5 s after it has sent it", async () => {
    await store(service);
    await overloadFor(1750);

    assert.equal(await nginx.send(service), "200 stored (stale)");
    assert.equal(await nginx.send(service), "200 current (stale)");
    assert.deepEqual(nginx.fetched, [`local ${service}`]);
  });

  it("serves no answer that would outlast a drain of 10 s, counted from when the agent was asked", async () => {
    nginx.local = delayed(775, atIndex(5, "stored"));
    await nginx.send(service);
    nginx.local = atIndex(6, "current");
    await overloadFor(5250);

    assert.equal(await nginx.send(service), "200 current");
  });

  describe("with answers for two tokens", () => {
    const [first, second] = [`${service}?token=first`, `${service}?token=second`];

    async function refreshSecond(afterMs: number, index: number): Promise<void> {
      await store(first, second);
      await overloadFor(afterMs);
      nginx.local = atIndex(index, "current");
      await nginx.send(second);
    }

    it("keeps serving a token's own answer while the other's shows the same index", async () => {
      await refreshSecond(30_000, 5);
      const { sentBody, headersOut } = await nginx.route(first);

      assert.deepEqual({ body: sentBody, age: headersOut.Age }, { body: "stored", age: "0" });
    });

    it("sends one query for both while the agent's answer is late", async () => {
      await store(first, second);
      await overloadFor(4000);
      nginx.local = delayed(1000, nginx.local);

      for (const path of [first, second, first]) assert.equal(await nginx.send(path), "200 stored (stale)");
      assert.equal(nginx.fetched.length, 1);
    });

    it("refreshes a token's answer once the other's has another index", async () => {
      await refreshSecond(2000, 6);

      assert.equal(await nginx.send(first), "200 stored (stale)");
      assert.equal(await nginx.send(first), "200 current (stale)");
    });

    it("refreshes a token's answer before it is 30 s old", async () => {
      await refreshSecond(26_000, 5);

      assert.equal(await nginx.send(first), "200 stored (stale)");
      assert.equal(await nginx.send(first), "200 current (stale)");
    });

    it("stops after 6 s if the other's has another index", async () => {
      await refreshSecond(6250, 6);

      assert.equal(await nginx.send(first), "200 current");
    });

    it("stops after 6 s if the other's comes from the agent's own cache", async () => {
      await store(first);
      await overloadFor(6250);
      await nginx.send(`${second}&cached`);

      assert.equal(await nginx.send(first), "200 current");
    });

    it("stops after 30 s, because the token may have been revoked", async () => {
      await refreshSecond(30_250, 5);

      assert.equal(await nginx.send(first), "200 current");
    });
  });
});
