import { deepEqual, equal, match, ok } from "assert/strict";
import { createSocket } from "dgram";
import { decode, encode } from "dns-packet";
import { once } from "events";
import { setTimeout as sleep } from "timers/promises";
import { renderStubDomain } from "../../components/kubernetes/add-ons/stub-domain";
import { ports } from "../../lib/consul/config/node-config";
import { mapConcurrently } from "../../lib/util/collections";
import { useCluster } from "../support/local/cluster";
import { coreDnsPort, startCoreDns } from "../support/local/coredns";
import { queryDns, Reply } from "../support/local/dns-client";
import { useCleanups } from "../support/runner/cleanup";

/** Runs a real CoreDNS with the stub domain in front of a real agent. */
describe("DNS for pods", function () {
  this.timeout(600_000);
  const cluster = useCluster();
  const { prefix } = cluster;
  const resolver = { address: `${prefix}.53`, port: coreDnsPort };
  const upstreamQueries: string[] = [];

  before(async function () {
    this.timeout(1_800_000); // may build CoreDNS and Consul

    // A fake upstream resolver, which CoreDNS uses for all other names.
    const upstream = createSocket("udp4");
    defer(() => upstream.close());
    upstream.on("message", (message, from) => {
      const { id, questions } = decode(message);
      const name = questions?.[0]?.name ?? "";
      upstreamQueries.push(name);
      const answers = [{ type: "A" as const, name, ttl: 60, data: "192.0.2.7" }];
      upstream.send(encode({ type: "response", id, questions, answers }), from.port, from.address);
    });
    upstream.bind(15_354, `${prefix}.54`);
    await once(upstream, "listening");

    defer(await startCoreDns(cluster.tempDir, resolver.address, `${prefix}.21`, `${prefix}.54:15354`));
    await cluster.waitFor("CoreDNS is not responding", async () => void (await queryDns(resolver, "www.example.com")));
  });

  const defer = useCleanups();

  const register = (name: string) =>
    cluster.api("agent-1").put("agent/service/register", { Name: name, Port: 8080, Address: "10.0.0.9" });
  /** Queries until the reply satisfies the predicate. */
  async function waitForReply(name: string, predicate: (reply: Reply) => boolean): Promise<void> {
    await cluster.waitFor(`unexpected reply for ${name}`, async () => ok(predicate(await queryDns(resolver, name))));
  }
  const addresses = ({ answers }: Reply) => answers.flatMap((answer) => (answer.type === "A" ? [answer.data] : []));

  it("resolves a service's address and port over UDP and TCP, within the agents' TTL", async () => {
    await register("web");
    await waitForReply("web.service.consul", (reply) => addresses(reply)[0] === "10.0.0.9");
    for (const protocol of ["udp", "tcp"] as const) {
      const { rcode, answers } = await queryDns(resolver, "web.service.consul", "A", protocol);
      equal(rcode, "NOERROR");
      const [answer] = answers;
      ok(answer?.type === "A" && answer.ttl !== undefined && answer.ttl <= 5, JSON.stringify(answer));
    }

    const [srv] = (await queryDns(resolver, "web.service.consul", "SRV", "tcp")).answers;
    ok(srv?.type === "SRV");
    equal(srv.data.port, 8080);
    deepEqual(addresses(await queryDns(resolver, "agent-1.node.consul")), [`${prefix}.21`]);
  });

  it("resolves a service that was queried before it was registered", async () => {
    const { rcode, authorities } = await queryDns(resolver, "late.service.consul");
    equal(rcode, "NXDOMAIN");
    // The SOA's TTL is how long CoreDNS and its clients cache the negative answer.
    const [soa] = authorities;
    ok(soa?.type === "SOA" && (soa.ttl ?? 0) <= 1, JSON.stringify(authorities));

    await register("late");
    await waitForReply("late.service.consul", (reply) => reply.rcode === "NOERROR");
  });

  it("removes a failed instance from the answer to a prepared query", async () => {
    const api = cluster.api("agent-1");
    for (const id of [1, 2]) {
      const check = { CheckID: `db-${id}`, TTL: "1h" };
      await api.put("agent/service/register", { ID: `db-${id}`, Name: "db", Address: `10.0.0.${id}`, Check: check });
      // Unlike an initial status, an update survives the agent restart in a later test.
      await api.put(`agent/check/update/db-${id}`, { Status: "passing" });
    }
    await waitForReply("db.service.consul", (reply) => addresses(reply).length === 2);

    const response = await fetch(`http://${prefix}.21:${ports.http}/v1/query`, {
      method: "POST",
      headers: { "X-Consul-Token": cluster.managementToken },
      body: JSON.stringify({ Name: "db", Service: { Service: "db" } }),
    });
    equal(response.status, 200, await response.text());
    await waitForReply("db.query.consul", (reply) => addresses(reply).length === 2);

    await api.put("agent/check/update/db-2", { Status: "critical" });
    await waitForReply("db.query.consul", (reply) => addresses(reply).join() === "10.0.0.1");
  });

  it("forwards all other names to the upstream resolver, never to an agent", async () => {
    upstreamQueries.length = 0;
    deepEqual(addresses(await queryDns(resolver, "consul.example.com")), ["192.0.2.7"]);
    deepEqual(upstreamQueries, ["consul.example.com"]);
    upstreamQueries.length = 0;
    equal((await queryDns(resolver, "none.service.consul")).rcode, "NXDOMAIN");
    deepEqual(upstreamQueries, []);
    equal((await queryDns({ address: `${prefix}.21`, port: ports.dns }, "www.example.com")).rcode, "REFUSED");
  });

  it("leaves no background work on the agent or the servers after queries for unknown names", async () => {
    async function countGoroutines(): Promise<number> {
      let total = 0;
      for (const { name } of cluster.runningNodes) {
        const self = await cluster.api(name).get<{ Stats: { runtime: { goroutines: string } } }>("agent/self");
        total += Number(self.Stats.runtime.goroutines);
      }
      return total;
    }

    // With `dns_config.use_cache`, each name keeps several goroutines.
    const nameCount = 300;
    const before = await countGoroutines();
    for (let i = 0; i < nameCount; i++) {
      equal((await queryDns(resolver, `unknown-${i}.service.consul`)).rcode, "NXDOMAIN");
    }

    await cluster.waitFor("the queries left goroutines behind", async () => {
      const added = (await countGoroutines()) - before;
      ok(added < nameCount / 3, `${added} more than before`);
    });
  });

  it("serves stale answers while the only agent restarts, and SERVFAIL for uncached names", async () => {
    await waitForReply("web.service.consul", (reply) => reply.rcode === "NOERROR");

    await cluster.stopNode("agent-1");
    await sleep(6000); // past the TTL, so a normally cached answer has expired
    deepEqual(addresses(await queryDns(resolver, "web.service.consul")), ["10.0.0.9"]);
    equal((await queryDns(resolver, "other.service.consul")).rcode, "SERVFAIL");

    cluster.start("agent-1");
    await waitForReply("other.service.consul", (reply) => reply.rcode === "NXDOMAIN");
  });

  it("keeps resolving from the last server by allowing stale reads", async () => {
    const leader = await cluster.waitForLeader();
    const [follower = "", survivor = ""] = ["server-1", "server-2", "server-3"].filter((name) => name !== leader);

    // A follower applies a write only after the leader has told it of the commit, so ask the survivor itself.
    await register("steady");
    await cluster.waitFor(`${survivor} has not applied the registration`, async () => {
      const instances = await cluster.api(survivor).get<unknown[]>("health/service/steady?stale&passing");
      equal(instances.length, 1);
    });

    await Promise.all([leader, follower].map((name) => cluster.kill(name)));
    await sleep(15_000);

    // The wait exceeds both the time for which a leaderless server considers itself up to date (10 s in other setups)
    // and the time that the agent needs to detect the failed servers.
    await waitForReply("steady.service.consul", (reply) => addresses(reply)[0] === "10.0.0.9");
    const agent = { address: `${prefix}.21`, port: ports.dns };
    for (let i = 0; i < 5; i++) deepEqual(addresses(await queryDns(agent, "steady.service.consul")), ["10.0.0.9"]);
  });

  it("returns the last known instances while all servers are down, and no dead one once they are back", async () => {
    // "late" was NXDOMAIN before it was registered, which must not hide its address now.
    const expected = { "db.service": "10.0.0.1", "db.query": "10.0.0.1", "late.service": "10.0.0.9" };
    for (const [name, address] of Object.entries(expected)) {
      await waitForReply(`${name}.consul`, (reply) => addresses(reply).join() === address);
    }
    equal((await queryDns(resolver, "db.service.consul", "SRV")).answers.length, 1);

    const servers = cluster.nodes.filter(({ role }) => role === "server").map(({ name }) => name);
    await Promise.all(servers.filter((name) => cluster.pid(name) !== undefined).map((name) => cluster.kill(name)));
    await sleep(6000); // past the TTL

    equal((await queryDns({ address: `${prefix}.21`, port: ports.dns }, "db.service.consul")).rcode, "SERVFAIL");
    for (const [name, address] of Object.entries(expected)) {
      deepEqual(addresses(await queryDns(resolver, `${name}.consul`)), [address], name);
    }
    equal((await queryDns(resolver, "db.service.consul", "SRV")).answers.length, 1);
    equal((await queryDns(resolver, "db.service.consul", "AAAA")).rcode, "NOERROR");

    for (const name of servers) cluster.start(name);
    await cluster.waitFor("the agent cannot update the check", () =>
      cluster.api("agent-1").put("agent/check/update/db-1", { Status: "critical" }),
    );
    await waitForReply("db.service.consul", (reply) => reply.rcode === "NXDOMAIN");
  });

  it("never returns an address from before the last minute while all servers restart", async () => {
    const agent = { address: `${prefix}.21`, port: ports.dns };
    const servers = cluster.nodes.filter(({ role }) => role === "server").map(({ name }) => name);
    const readRaftStats = async (server: string): Promise<Record<string, string>> =>
      (await cluster.api(server).get<{ Stats: { raft: Record<string, string> } }>("agent/self")).Stats.raft;
    const moveTo = async (Address: string): Promise<void> => {
      await cluster.api("agent-1").put("agent/service/register", { Name: "moved", Port: 80, Address });
      await cluster.waitFor("the service has not moved", async () =>
        deepEqual(addresses(await queryDns(agent, "moved.service.consul")), [Address]),
      );
    };

    await moveTo("10.0.0.8");
    // A longer log takes longer to replay.
    const keys = Array.from({ length: 5000 }, (_, i) => `kv/load/${i}`);
    await mapConcurrently(keys, 50, (key) => cluster.api("server-1").put(key, "x"));
    await moveTo("10.0.0.9");

    // Once every server has a Raft snapshot of the move, more waiting changes nothing.
    const moveIndex = Number((await readRaftStats(await cluster.waitForLeader())).last_log_index);
    const hasSnapshot = async (server: string) =>
      Number((await readRaftStats(server)).last_snapshot_index) >= moveIndex;
    for (const deadline = Date.now() + 120_000; Date.now() < deadline;) {
      if ((await Promise.all(servers.map(hasSnapshot))).every(Boolean)) break;
      await sleep(1000);
    }

    const answers: string[] = [];
    for (let outage = 1; outage <= 3; outage++) {
      await Promise.all(servers.map((name) => cluster.kill(name)));
      for (const name of servers) cluster.start(name);

      for (const deadline = Date.now() + 120_000; answers.length < outage * 200 && Date.now() < deadline;) {
        await sleep(10);
        const reply = await queryDns(agent, "moved.service.consul").catch(() => undefined);
        if (reply && reply.rcode !== "SERVFAIL") answers.push(addresses(reply).join() || reply.rcode);
      }
    }
    deepEqual([...new Set(answers)], ["10.0.0.9"]);
  });

  it("renders the stub domain as a complete Corefile server block", () => {
    match(
      renderStubDomain({ address: "10.96.0.53", port: 53 }),
      /^consul:53 \{\n[^]*forward \. 10\.96\.0\.53\n[^]*\}\n$/,
    );
  });
});
