import { deepEqual, equal, ok } from "assert/strict";
import { createSocket } from "dgram";
import { Answer, decode, encode, Packet } from "dns-packet";
import { once } from "events";
import { setTimeout as sleep } from "timers/promises";
import { ports } from "../../lib/consul/config/node-config";
import { eventually } from "../support/harness/health";
import { coreDnsPort, startCoreDns, startNodeLocalCache } from "../support/local/coredns";
import { queryDns, Reply } from "../support/local/dns-client";
import { useTempDir } from "../support/runner/temp-dir";
import { describeWeekly } from "../support/runner/scope";

const soa: Answer = { type: "SOA", name: "consul", ttl: 0, data: { mname: "ns.consul", rname: "hostmaster.consul" } };

/** Consul's responses by name. The low four bits of the flags are the response code. */
const agentResponses = {
  address: (name: string): Packet => ({ answers: [{ type: "A", name, ttl: 1, data: "10.0.0.9" }] }),
  SERVFAIL: (): Packet => ({ flags: 2 }),
  NXDOMAIN: (): Packet => ({ flags: 3, authorities: [soa] }),
};

// Runs the stub domain in the oldest supported CoreDNS and in the newest, in front of a fake Consul agent.
for (const [i, tool] of (["coredns-oldest", "coredns"] as const).entries()) {
  const describeBuild = tool === "coredns" ? describe : describeWeekly;

  describeBuild(`the stub domain in ${tool}`, function () {
    this.timeout(600_000); // CoreDNS may have to be built first
    const resolver = { address: `127.31.${i + 1}.53`, port: coreDnsPort };
    const agent = createSocket("udp4");
    let agentResponse: keyof typeof agentResponses = "address";
    const queriedNames: string[] = [];
    // By name, because a cache's background refresh can arrive during the next test.
    const countQueries = (name: string): number => queriedNames.filter((queried) => queried === name).length;
    let stopCoreDns: (() => Promise<void>) | undefined;

    before(async () => {
      agent.on("message", (message, from) => {
        const { id, questions } = decode(message);
        const name = questions?.[0]?.name ?? "";
        queriedNames.push(name);

        const reply = agentResponses[agentResponse](name);
        agent.send(encode({ type: "response", id, questions, ...reply }), from.port, from.address);
      });
      agent.bind(ports.dns, `127.31.${i + 1}.21`);
      await once(agent, "listening");
    });

    const directory = useTempDir();
    after(async () => {
      await stopCoreDns?.();
      agent.close();
    });

    const getAddresses = ({ answers }: Reply) =>
      answers.flatMap((answer) => (answer.type === "A" ? [answer.data] : []));

    it("loads, and forwards queries to the agent", async () => {
      stopCoreDns = await startCoreDns(directory, resolver.address, `127.31.${i + 1}.21`, "127.0.0.1:9", tool);

      let reply: Reply | undefined;
      // If CoreDNS rejects its configuration, it exits and never responds.
      for (let attempts = 0; reply === undefined && attempts < 5; attempts++) {
        await sleep(500);
        reply = await queryDns(resolver, "web.service.consul").catch(() => undefined);
      }

      ok(reply, "CoreDNS is not responding");
      deepEqual(getAddresses(reply), ["10.0.0.9"]);
    });

    it("serves the last address if the agent fails, even of a name that was unknown before", async () => {
      agentResponse = "NXDOMAIN";
      equal((await queryDns(resolver, "late.service.consul")).rcode, "NXDOMAIN");
      agentResponse = "address";
      deepEqual(getAddresses(await queryDns(resolver, "late.service.consul")), ["10.0.0.9"]);

      await sleep(2500); // past the TTL
      agentResponse = "SERVFAIL";
      const countBefore = countQueries("late.service.consul");
      deepEqual(getAddresses(await queryDns(resolver, "late.service.consul")), ["10.0.0.9"]);
      ok(
        countQueries("late.service.consul") > countBefore,
        "CoreDNS must query the agent before it serves a stale answer",
      );

      agentResponse = "NXDOMAIN";
      equal((await queryDns(resolver, "late.service.consul")).rcode, "NXDOMAIN");
    });

    it("cannot keep a node-local cache with serve_stale from returning a removed instance after its TTL", async () => {
      const cache = { address: `127.31.${i + 1}.10`, port: coreDnsPort };
      const name = "removed.service.consul";
      const expectAddresses = async (expected: string[]) =>
        deepEqual(getAddresses(await queryDns(cache, name)), expected);
      const stopCache = await startNodeLocalCache(directory, cache.address, resolver.address);

      try {
        agentResponse = "address";
        await eventually("the cache is not responding", () => expectAddresses(["10.0.0.9"]));

        agentResponse = "NXDOMAIN";
        await sleep(6500); // past the cache's minimum TTL of 5 s
        equal((await queryDns(resolver, name)).rcode, "NXDOMAIN");
        await expectAddresses(["10.0.0.9"]);
      } finally {
        await stopCache();
      }
    });

    it("answers AAAA queries itself, with a TTL that keeps them out of the cache", async () => {
      const countBefore = countQueries("web.service.consul");
      const { rcode, answers, authorities } = await queryDns(resolver, "web.service.consul", "AAAA");

      deepEqual([rcode, answers, countQueries("web.service.consul")], ["NOERROR", [], countBefore]);
      const [authority] = authorities;
      ok(authority?.type === "SOA" && authority.ttl === 0, JSON.stringify(authorities));
    });

    it("caches a SERVFAIL from the agent for 5 s", async () => {
      agentResponse = "SERVFAIL";
      equal((await queryDns(resolver, "new.service.consul")).rcode, "SERVFAIL");

      agentResponse = "address";
      const countBefore = countQueries("new.service.consul");
      equal((await queryDns(resolver, "new.service.consul")).rcode, "SERVFAIL");
      equal(countQueries("new.service.consul"), countBefore);
      await sleep(6000);
      deepEqual(getAddresses(await queryDns(resolver, "new.service.consul")), ["10.0.0.9"]);
    });
  });
}
