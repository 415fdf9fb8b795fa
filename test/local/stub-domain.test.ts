import { deepEqual, equal, ok } from "assert/strict";
import { createSocket } from "dgram";
import { decode, encode } from "dns-packet";
import { once } from "events";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { ports } from "../../lib/consul/config";
import { coreDnsPort, startCoreDns } from "../support/local/coredns";
import { queryDns, Reply } from "../support/local/dns-client";

// Runs the stub domain in the oldest supported CoreDNS and in the newest, in front of a fake Consul agent.
for (const [i, tool] of (["coredns-oldest", "coredns"] as const).entries()) {
  describe(`the stub domain in ${tool}`, function () {
    this.timeout(600_000); // CoreDNS may have to be built first
    const resolver = { address: `127.31.${i + 1}.53`, port: coreDnsPort };
    const agent = createSocket("udp4");
    let agentFails = false;
    let queryCount = 0;
    let stopCoreDns: (() => Promise<void>) | undefined;

    before(async () => {
      agent.on("message", (message, from) => {
        queryCount++;
        const { id, questions } = decode(message);
        const answers = [{ type: "A" as const, name: questions?.[0]?.name ?? "", ttl: 0, data: "10.0.0.9" }];
        // The low four bits are the response code: 2 is SERVFAIL.
        const reply = agentFails ? { flags: 2 } : { answers };
        agent.send(encode({ type: "response", id, questions, ...reply }), from.port, from.address);
      });
      agent.bind(ports.dns, `127.31.${i + 1}.21`);
      await once(agent, "listening");
    });

    const directory = mkdtempSync(join(tmpdir(), "consul-stub-domain-"));
    after(async () => {
      await stopCoreDns?.();
      agent.close();
      rmSync(directory, { recursive: true, force: true });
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

    it("caches a SERVFAIL from the agent for 5 s", async () => {
      agentFails = true;
      equal((await queryDns(resolver, "new.service.consul")).rcode, "SERVFAIL");

      agentFails = false;
      const countBefore = queryCount;
      equal((await queryDns(resolver, "new.service.consul")).rcode, "SERVFAIL");
      equal(queryCount, countBefore);
      await sleep(6000);
      deepEqual(getAddresses(await queryDns(resolver, "new.service.consul")), ["10.0.0.9"]);
    });
  });
}
