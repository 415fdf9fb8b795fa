import assert from "assert/strict";
import {
  atIndex,
  byConsistency,
  callScript,
  createRequest,
  delayed,
  describeOutcome,
  FakeAgent,
  noLeader,
  useFakeNginx,
} from "../../../support/fakes/nginx";

const service = "/v1/health/service/orders";
const key = "/v1/kv/config/orders/data";
const folder = "/v1/kv/config/orders/?recurse";

const [alive, left, failed] = [1, 3, 4];

/** An agent whose servers have no leader. @param statuses of the servers in gossip */
function withServers(statuses: readonly number[], copy: FakeAgent, leader = ""): FakeAgent {
  const servers = statuses.map((Status) => ({ Status, Tags: { role: "consul", expect: "3" } }));
  const members = [...servers, { Status: alive, Tags: { role: "node" } }];

  return (url, token) => {
    if (url.startsWith("/v1/status/leader")) return { status: 200, body: JSON.stringify(leader) };
    if (url.startsWith("/v1/agent/members")) return { status: 200, body: JSON.stringify(members) };
    return (url.endsWith("stale") ? copy : noLeader)(url, token);
  };
}

const withoutQuorum = (copy: FakeAgent) => withServers([alive, failed, failed], copy);
const inElection = (copy: FakeAgent) => withServers([alive, alive, failed], copy);
const elected: FakeAgent = (url, token) =>
  atIndex(9, url === "/v1/status/leader" ? '"10.0.0.1:8300"' : "elected")(url, token);

describe("the cache's choice of an answer", () => {
  const nginx = useFakeNginx();

  async function store(path: string, agent: FakeAgent): Promise<void> {
    nginx.setAgents(agent);
    await nginx.send(path);
  }

  /** Reads a path while a leader is elected after 5 s. */
  function readDuringElection(path: string): Promise<string> {
    setTimeout(() => nginx.setAgents(elected), 5000);
    return nginx.send(path);
  }

  it("prefers the local agent, then another agent, then the stored answer", async () => {
    nginx.local = atIndex(1, "local");
    nginx.other = atIndex(2, "other");
    assert.equal(await nginx.send(service), "200 local");
    assert.deepEqual(nginx.fetched, [`local ${service}`]);

    for (nginx.local of [noLeader, () => undefined, () => ({ status: 429 }), delayed(9000, noLeader)]) {
      assert.equal(await nginx.send(service), "200 other");
    }

    nginx.setAgents(noLeader);
    assert.equal(await nginx.send(service), "200 other (stale)");
  });

  it("stops waiting for an agent that has timed out, and returns to it when it recovers", async () => {
    nginx.local = delayed(9000, noLeader);
    nginx.other = atIndex(1, "other");
    await nginx.send(service);

    const startedAt = Date.now();
    await nginx.send(service);
    assert.equal(Date.now() - startedAt, 150);

    nginx.local = atIndex(1, "local");
    await nginx.advance(3000);
    assert.equal(await nginx.send(service), "200 local");
  });

  it("sends one trial at a time to an agent that has timed out", async () => {
    nginx.local = delayed(9000, noLeader);
    nginx.other = atIndex(1, "other");
    for (let count = 0; count < 5; count++) await nginx.send(service);

    assert.equal(nginx.fetched.filter((request) => request.startsWith("local")).length, 2);
  });

  it("repeats a lookup through the proxy if the node's address has reached the agent's connection limit", async () => {
    nginx.setAgents(() => ({ status: 429 }));

    assert.equal(await nginx.send(service), "@local");
  });

  it("gives the local agent's error if it has no answer, but closes a read of configuration", async () => {
    nginx.setAgents(noLeader);

    for (const path of [service, key]) assert.equal(await nginx.send(path), "500 No cluster leader");
    for (const path of [folder, "/v1/kv/config/orders.yml"]) assert.equal(await nginx.send(path), "@close");
  });

  it("keeps its answer while the servers replay their log, and follows a lower index that the leader confirms", async () => {
    await store(service, atIndex(5, "stored"));

    for (const replaying of [atIndex(4, "replaying"), () => ({ status: 403, body: "ACL not found" })]) {
      nginx.setAgents(byConsistency(replaying, noLeader));
      assert.equal(await nginx.send(service), "200 stored (stale)");
    }

    nginx.setAgents(atIndex(3, "restored"));
    assert.equal(await nginx.send(service), "200 restored");
  });

  it("does not believe a denial from a leader that is not ready for consistent reads", async () => {
    await store(folder, atIndex(5, "stored"));
    nginx.setAgents((url, token) => (url.includes("/kv/") ? { status: 403 } : noLeader(url, token)));

    assert.equal(await nginx.send(folder), "200 stored (stale)");
  });

  describe("with a new leader that has not applied a write", () => {
    const newLeader = byConsistency(atIndex(5), atIndex(6, "written"));

    it("reads keys consistently through either agent", async () => {
      for (const path of [key, folder, `${key}?raw`, `${key}?cached`]) {
        for ([nginx.local, nginx.other] of [[newLeader, noLeader] as const, [noLeader, newLeader] as const]) {
          assert.equal(await nginx.send(path), "200 written", path);
        }
      }
    });

    it("reads a list consistently however often it has been read", async () => {
      for (let count = 0; count < 10; count++) await store(folder, atIndex(5, "before"));
      nginx.setAgents(byConsistency(atIndex(5, "before"), atIndex(6, "written")));

      assert.equal(await nginx.send(folder), "200 written");
    });

    it("leaves a stale read and a lookup of health as they are", async () => {
      nginx.setAgents(newLeader);

      for (const path of [`${key}?stale`, service]) assert.equal(await nginx.send(path), "404");
    });

    it("confirms a list that a policy has filtered", async () => {
      const replies = [atIndex(5, undefined, { "X-Consul-Results-Filtered-By-ACLs": "true" })];
      nginx.local = (url, token) => (replies.shift() ?? atIndex(6, "allowed"))(url, token);

      assert.equal(await nginx.send(folder), "200 allowed");
    });
  });

  describe("during an election", () => {
    it("waits instead of giving a follower's 404, a stored 404 or a stored list", async () => {
      await store(key, atIndex(5));
      await store(folder, atIndex(5, "stored"));

      for (const path of [key, folder, "/v1/kv/config/unread/?recurse"]) {
        nginx.setAgents(inElection(atIndex(5)));
        assert.equal(await readDuringElection(path), "200 elected", path);
      }
    });

    const views: Record<string, FakeAgent> = {
      "sees a majority": inElection(atIndex(5)),
      "sees a majority of the servers that have not left": withServers([alive, alive, failed, left, left], atIndex(5)),
      "reaches a server that knows a leader": withServers([alive, failed, failed], atIndex(5), "10.0.0.1:8300"),
      "lists no server": withServers([], atIndex(5)),
    };
    for (const [name, view] of Object.entries(views)) {
      it(`waits if one of the agents ${name}`, async () => {
        nginx.local = withoutQuorum(atIndex(5));
        nginx.other = view;

        assert.equal(await readDuringElection(folder), "200 elected");
      });
    }

    it("waits if both agents hang, because their server may be the only one that does", async () => {
      await store(key, atIndex(5));
      nginx.setAgents(delayed(9000, noLeader));

      assert.equal(await readDuringElection(key), "200 elected");
    });

    const outages: Record<string, [FakeAgent, string]> = {
      "all servers hang": [delayed(60_000, noLeader), "200 stored (stale)"],
      "the servers elect no leader": [inElection(atIndex(6, "copy")), "200 copy (stale)"],
      "a leader replays its log": [
        withServers([alive, alive, alive], atIndex(4), "10.0.0.1:8300"),
        "200 stored (stale)",
      ],
    };
    for (const [name, [agent, expected]] of Object.entries(outages)) {
      it(`gives every read of a stored folder its newest copy after 6 s if ${name}`, async () => {
        await store(folder, atIndex(5, "stored"));
        nginx.setAgents(agent);

        async function readAfter(delayMs: number) {
          await new Promise((resolve) => setTimeout(resolve, delayMs));
          const [request, startedAt] = [createRequest(folder), Date.now()];
          await callScript("handlers", "route", request);
          return `${describeOutcome(request)} after ${Date.now() - startedAt} ms`;
        }
        // More than may repeat their read.
        const reads = Promise.all(Array.from({ length: 320 }, (_, count) => readAfter(100 * (count % 30))));
        await nginx.waitFor(reads);

        assert.deepEqual(new Set(await reads), new Set([`${expected} after 6000 ms`]));
      });
    }

    it("gives a folder or a file that was missing after 6 s too, so that Spring watches it", async () => {
      for (const path of [folder, "/v1/kv/config/orders,prod.yml"]) {
        await store(path, atIndex(5));
        nginx.setAgents(delayed(60_000, noLeader));
        const startedAt = Date.now();

        assert.deepEqual([await nginx.send(path), Date.now() - startedAt], ["404 (stale)", 6000]);
      }
    });

    describe("after an old folder", () => {
      beforeEach(async () => {
        await store(folder, atIndex(5, "stored"));
        nginx.setAgents(delayed(60_000, noLeader));
        await nginx.send(folder);
      });

      async function watch(query: string, { index = "9", from = "10.0.0.1" } = {}): Promise<string> {
        const startedAt = Date.now();
        const request = await nginx.route(`${folder}&${query}`, { from });
        Object.assign(request, { status: 200, headersOut: { "X-Consul-Index": index } });
        callScript("stream", "filterHeaders", request);
        return `${request.headersOut["X-Consul-Index"]} after ${Date.now() - startedAt} ms`;
      }

      it("repeats the change that it lacked with indexes that no key has, and then gives the real one", async () => {
        assert.equal(await watch("index=5", { index: "5" }), "5 after 0 ms");
        assert.equal(await watch("index=5"), "2 after 0 ms");
        assert.equal(await watch("index=2&wait=55s"), "3 after 5000 ms");
        for (const index of [1, 2, 3, 4]) assert.equal(await watch(`index=${index}`), "9 after 0 ms");
      });

      it("pauses for no longer than the watch would wait", async () => {
        assert.equal(await watch("index=2&wait=500ms"), "3 after 500 ms");
      });

      it("gives the real index to a client that has ignored the lower one", async () => {
        assert.equal(await watch("index=5"), "2 after 0 ms");
        assert.equal(await watch("index=5"), "9 after 0 ms");
      });

      it("gives the real index to another client with the same token", async () => {
        assert.equal(await watch("index=5", { from: "10.0.0.2" }), "9 after 0 ms");
        assert.equal(await watch("index=5"), "2 after 0 ms");
      });
    });

    it("gives a single key that exists without waiting", async () => {
      await store(key, atIndex(5, "stored"));
      nginx.setAgents(inElection(atIndex(6, "copy")));

      assert.equal(await readDuringElection(key), "200 copy (stale)");
    });

    it("waits instead of giving a follower's 404 for a stored key", async () => {
      await store(key, atIndex(5, "stored"));
      nginx.setAgents(inElection(atIndex(6)));

      assert.equal(await readDuringElection(key), "200 elected");
    });

    it("gives the error for an unknown datacenter without waiting", async () => {
      const unknown = { status: 500, body: "No path to datacenter" };
      nginx.setAgents((url, token) => (url.includes("dc=") ? unknown : inElection(noLeader)(url, token)));

      assert.equal(await readDuringElection(`${key}?dc=typo`), "500 No path to datacenter");
    });

    it("lets 300 reads wait, and closes the others", async () => {
      nginx.setAgents(inElection(atIndex(5)));
      setTimeout(() => nginx.setAgents(elected), 200);
      const requests = Array.from({ length: 302 }, () => createRequest(folder));
      await nginx.waitFor(Promise.all(requests.map((request) => callScript("handlers", "route", request))));

      assert.equal(requests.filter(({ location }) => location === "@close").length, 2);
    });

    it("gives up on servers that elect no leader, and waits again in the next election", async () => {
      nginx.setAgents(inElection(atIndex(5, "copy")));
      assert.equal(await nginx.send(folder), "200 copy (stale)");
      assert.equal(await readDuringElection(folder), "200 copy (stale)");

      await nginx.advance(5000);
      await nginx.send(folder);
      nginx.setAgents(inElection(atIndex(5, "copy")));
      assert.equal(await readDuringElection(folder), "200 elected");
    });

    it("gives no copy of an unread folder while a leader replays its log, however long that takes", async () => {
      nginx.setAgents(withServers([alive, alive, alive], atIndex(5), "10.0.0.1:8300"));

      assert.equal(await nginx.send(folder), "@close");
    });
  });

  describe("without quorum", () => {
    for (const statuses of [[alive, failed, failed], [alive], [alive, alive, failed, failed]]) {
      it(`gives a server's copy at once if gossip has the statuses ${statuses.join()}`, async () => {
        nginx.setAgents(withServers(statuses, atIndex(5, "copy")));

        assert.equal(await readDuringElection(folder), "200 copy (stale)");
      });
    }

    for (const path of [key, folder]) {
      it(`gives the newest of its answer and both agents' copies of ${path}, and keeps it`, async () => {
        await store(path, atIndex(5, "stored"));
        nginx.setAgents(withoutQuorum(atIndex(4, "behind")));
        assert.equal(await nginx.send(path), "200 stored (stale)");

        nginx.local = withoutQuorum(atIndex(6, "newer"));
        nginx.other = withoutQuorum(delayed(50, atIndex(7, "newest")));
        assert.equal(await nginx.send(path), "200 newest (stale)");

        nginx.setAgents(withoutQuorum(atIndex(8)));
        assert.equal(await nginx.send(path), "404 (stale)");

        nginx.setAgents(noLeader);
        assert.equal(await nginx.send(path), "404 (stale)");
      });
    }

    it("takes a list with a lower index from a server that has forgotten a deleted key", async () => {
      await store(folder, atIndex(5, "with the deleted key"));
      nginx.setAgents(
        withoutQuorum((url, token) => (url.startsWith(folder) ? atIndex(4, "without") : atIndex(6))(url, token)),
      );

      assert.equal(await nginx.send(folder), "200 without (stale)");
    });

    it("tries each server that the agent knows", async () => {
      const replies = [noLeader, noLeader];
      nginx.local = withoutQuorum((url, token) => (replies.shift() ?? atIndex(5, "copy"))(url, token));

      assert.equal(await nginx.send(folder), "200 copy (stale)");
    });

    it("gives no copy that is too old, shows a lock or is a denial", async () => {
      const expired = atIndex(5, "expired", { "X-Consul-LastContact": 3_600_001 });

      for (const copy of [expired, atIndex(5, '[{"Session": "a"}]'), () => ({ status: 403 })]) {
        nginx.setAgents(withoutQuorum(copy));
        assert.equal(await nginx.send(folder), "@close");
      }
    });

    it("keeps its answer if a copy with a higher index is too old to give", async () => {
      await store(folder, atIndex(5, "stored"));
      nginx.setAgents(withoutQuorum(atIndex(6, "expired", { "X-Consul-LastContact": 3_600_001 })));

      assert.equal(await nginx.send(folder), "200 stored (stale)");
    });

    it("gives no copy of a key that was held as a lock, or to a read that limits its age", async () => {
      await store(key, atIndex(5, '[{"Session": "a"}]'));
      nginx.setAgents(withoutQuorum(atIndex(6, "copy")));

      for (const path of [key, `${folder}&leader`]) assert.equal(await nginx.send(path), "500 No cluster leader");
    });

    it("counts the age of a copy towards the maximum", async () => {
      await store(folder, withoutQuorum(atIndex(5, "copy", { "X-Consul-LastContact": 3_590_000 })));
      nginx.setAgents(noLeader);
      assert.equal((await nginx.route(folder)).headersOut.Age, "3590");

      await nginx.advance(11_000);
      assert.equal(await nginx.send(folder), "@close");
    });
  });
});
