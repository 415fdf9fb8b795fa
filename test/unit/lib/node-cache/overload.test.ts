import assert from "assert/strict";
import { atIndex, callScript, createRequest, delayed, useFakeNginx } from "../../../support/fakes/nginx";

const service = "/v1/health/service/orders";
const late = { turnMs: 50 };

describe("a cache that lacks CPU", () => {
  const nginx = useFakeNginx();

  /** Has a long turn of the event loop every second. */
  async function overloadFor(seconds: number): Promise<void> {
    for (let count = 0; count < seconds; count++) {
      await nginx.send("/v1/catalog/nodes?index=1", late);
      await nginx.advance(1000);
    }
  }

  async function store(...paths: string[]): Promise<void> {
    nginx.local = atIndex(5, "stored");
    for (const path of paths) await nginx.send(path);
    nginx.local = atIndex(6, "current");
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
    await overloadFor(1);
    assert.doesNotMatch(readMetrics(), /overload_age/);

    for (const path of paths) assert.equal(await nginx.send(path, late), "200 stored (stale)");
    await nginx.advance(7000);

    assert.deepEqual(nginx.fetched, []);
    assert.match(readMetrics(), /"stale"} 0\n.*"failed"} 0\n.*"overload"} 2\n[^]*^\w+overload_age_seconds 7$/m);
  });

  it("asks the agent as soon as it has caught up", async () => {
    await store(service);
    await overloadFor(1);

    assert.equal(await nginx.send(service, { turnMs: 49 }), "200 current");
  });

  it("asks the agent during a short burst, also if there was another one before", async () => {
    await overloadFor(1);
    await nginx.advance(2000);
    await store(service, `${service}?tag=a`);

    assert.equal(await nginx.send(service, late), "200 current");
    await nginx.advance(999);
    assert.equal(await nginx.send(`${service}?tag=a`, late), "200 current");
  });

  it("asks the agent for keys, watches, lookups that limit their age, and other tokens", async () => {
    const keys = ["/v1/kv/config/orders/data", "/v1/kv/config/orders/?recurse", "/v1/kv/config/orders/data?stale"];
    await store(service, ...keys);
    await overloadFor(1);

    assert.equal(await nginx.send(`${service}?index=5`, late), "@watch");
    assert.equal(await nginx.send(service, { ...late, headers: { "Cache-Control": "max-age=9" } }), "200 current");
    for (const path of [...keys, `${service}?consistent`, `${service}?max_stale=9s`, `${service}?token=other`]) {
      assert.equal(await nginx.send(path, late), "200 current", path);
    }
  });

  it("serves no answer that would outlast a drain of 10 s, counted from when the agent was asked", async () => {
    const paths = Array.from({ length: 30 }, (_, number) => `${service}?tag=${number}`);
    nginx.local = delayed(900, atIndex(5, "stored"));
    await nginx.waitFor(Promise.all(paths.map((path) => callScript("handlers", "route", createRequest(path)))));
    nginx.local = atIndex(6, "current");

    await overloadFor(5);
    await nginx.advance(101);

    for (const path of paths) assert.equal(await nginx.send(path, late), "200 current");
  });
});
