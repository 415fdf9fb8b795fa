import assert from "assert/strict";
import {
  atIndex,
  callScript,
  describeOutcome,
  FakeRequest,
  noLeader,
  useFakeNginx,
} from "../../../support/fakes/nginx";

const service = "/v1/health/service/orders";
const key = "/v1/kv/config/orders/data";
const register = "/v1/agent/service/register";
const heartbeat = "/v1/agent/check/pass/orders";

describe("the cache's routes", () => {
  const nginx = useFakeNginx();

  const routes = [
    ["GET", "/v1/kv/locks/a", "@forward"],
    ["GET", "/v1/kv/config/../locks/a", "@forward"],
    ["GET", "/v1/session/list", "@forward"],
    ["GET", "/v1/agent/services", "@forward"],
    ["GET", `${key}?consistent`, "@local"],
    ["GET", `${key}?index=5`, "@watch"],
    ["GET", `${service}?index=5`, "@watch"],
    ["PUT", "/v1/catalog/register", "@forward"],
    ["PUT", "/v1/agent/service/deregister/orders", "@forward"],
    ["PUT", key, "@write"],
    ["PUT", register, "@register"],
    ["PUT", heartbeat, "@heartbeat"],
  ] as const;
  for (const [method, path, location] of routes) {
    it(`sends ${method} ${path} to ${location}`, async () => {
      assert.equal(await nginx.send(path, { method }), location);
    });
  }

  it("sends the watch of a lock only to the local agent", async () => {
    nginx.local = atIndex(5, '[{"Session": "a"}]');
    await nginx.send(key);

    assert.equal(await nginx.send(`${key}?index=5`), "@local");
  });

  it("gives the error for a folder with a lock, instead of closing the connection", async () => {
    const folder = "/v1/kv/config/job/?recurse";
    nginx.local = atIndex(5, '[{"Session": "a"}]');
    await nginx.send(folder);

    nginx.local = noLeader;
    assert.equal(await nginx.send(folder), "500 No cluster leader");
  });

  it("streams a lookup whose last answer was too large to store", async () => {
    nginx.local = atIndex(5, "x".repeat(1024 * 1024 + 1));
    await nginx.send(service);

    assert.equal(await nginx.send(service), "@large");
  });

  it("makes a watch of keys consistent, unless it is stale", async () => {
    const getUri = async (path: string) => (await nginx.route(path)).variables.lookup_uri;

    assert.equal(await getUri(`${key}?index=5&cached&wait=55s&token=a`), `${key}?index=5&wait=55s&consistent`);
    for (const path of [`${key}?index=5&stale`, `${service}?index=5`]) assert.equal(await getUri(path), undefined);
  });

  it("moves a token from the query to the header, unless a header cannot carry it", async () => {
    const move = async (token: string) => {
      const { variables } = await nginx.route(`/v1/agent/self?token=${token}&pretty`);
      return { uri: variables.agent_uri, token: variables.agent_token };
    };

    assert.deepEqual(await move("secret"), { uri: "/v1/agent/self?pretty", token: "secret" });
    assert.deepEqual(await move("two%0d%0alines"), { uri: "", token: "" });
  });

  describe("with a watch", () => {
    beforeEach(async () => {
      nginx.local = atIndex(5, "stored");
      await nginx.send(service);
      nginx.local = noLeader;
    });

    /** Passes the agent's response through the filters of `@watch`. */
    async function receive(index: number, body: string, watch?: FakeRequest): Promise<string> {
      const request = watch ?? (await nginx.route(`${service}?index=5`));
      Object.assign(request, { status: 200, headersOut: { "X-Consul-Index": String(index) } });

      callScript("stream", "filterHeaders", request);
      callScript("stream", "filterBody", request, Buffer.from(body), { last: true });
      return describeOutcome(request);
    }

    it("stores its answer for other lookups", async () => {
      assert.equal(await receive(6, "changed"), "200 changed");
      assert.equal(await nginx.send(service), "200 changed (stale)");
    });

    it("replaces an answer that is behind, and asks the leader in the next round", async () => {
      assert.equal(await receive(4, "behind"), "200 stored (stale)");

      nginx.local = atIndex(4, "restored");
      assert.equal(await nginx.send(`${service}?index=5`), "200 restored");
    });

    it("does not doubt its answer because of a watch that started before it was stored", async () => {
      const lateWatch = await nginx.route(`${service}?index=4`);
      await receive(6, "changed");

      assert.equal(await receive(5, "late", lateWatch), "200 changed (stale)");
      assert.equal(await nginx.send(`${service}?index=6`), "@watch");
    });

    it("stores a lower index only from a consistent watch", async () => {
      await receive(4, "behind", await nginx.route(`${service}?index=9`));
      assert.equal(await nginx.send(service), "200 stored (stale)");

      await receive(4, "restored", await nginx.route(`${service}?index=3&consistent`));
      assert.equal(await nginx.send(service), "200 restored (stale)");
    });

    it("outlasts an outage only for health and the catalog", async () => {
      const getFallback = async (path: string) => (await nginx.route(path)).variables.watch_fallback;

      assert.equal(await getFallback(`${service}?index=5`), "@discovery_watch_other");
      for (const path of [`${key}?index=5`, `${service}?index=5&consistent`]) {
        assert.equal(await getFallback(path), "@watch_other");
      }
    });

    it("repeats the stored answer in an outage, unless the client has a newer one", async () => {
      const poll = async (index: number) => {
        const request = await nginx.route(`${service}?index=${index}`);
        await nginx.waitFor(callScript("handlers", "pollInsteadOfWatching", request));
        return describeOutcome(request);
      };

      assert.equal(await poll(5), "200 stored (stale)");
      assert.equal(await poll(6), "500 No cluster leader");
    });
  });

  describe("with a registration that could not reach the agent", () => {
    const put = (path: string, from = "10.0.0.1") => nginx.route(path, { method: "PUT", from });

    /** @param meanwhile a request from the same pod or another, before the agent returns */
    async function registerDuringRestart(...meanwhile: [] | Parameters<typeof put>) {
      const request = await put(register);
      const waiting = callScript("registration", "wait", request);
      if (meanwhile.length !== 0) await put(...meanwhile);

      nginx.local = () => ({ status: 200 });
      await nginx.waitFor(waiting);
      return request;
    }

    it("resends it, and lets no change pass until it has ended", async () => {
      const request = await registerDuringRestart(heartbeat, "10.0.0.2");
      assert.equal(request.location, "@resend");
      for (const path of [register, heartbeat]) assert.equal((await put(path)).location, "@close");

      callScript("registration", "finish", request);
      assert.equal((await put(register)).location, "@register");
    });

    it("drops it after a later change on the node, or a heartbeat of its pod", async () => {
      assert.equal((await registerDuringRestart("/v1/agent/service/deregister/a", "10.0.0.2")).location, "@close");
      assert.equal((await registerDuringRestart(heartbeat)).location, "@close");
    });

    it("believes a denial only if the agent can reach a server", async () => {
      const deny = async () => {
        const request = await put(register);
        await nginx.waitFor(callScript("registration", "handleDenial", request));
        return request.location;
      };

      nginx.local = noLeader;
      assert.equal(await deny(), "@close");

      nginx.local = () => ({ status: 200 });
      assert.equal(await deny(), "@forward");
    });

    it("drops it after 10 s", async () => {
      const startedAt = Date.now();
      const request = await put(register);
      await nginx.waitFor(callScript("registration", "wait", request));

      assert.deepEqual(
        { location: request.location, waitedMs: Date.now() - startedAt },
        { location: "@close", waitedMs: 10_000 },
      );
    });
  });
});
