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
import { ask, Reply } from "../support/local/dns-client";

/** The stub domain in the oldest CoreDNS that has to take it and in the newest; the agent behind it is played. */
for (const [i, tool] of (["coredns-oldest", "coredns"] as const).entries()) {
  describe(`the stub domain in ${tool}`, function () {
    this.timeout(600_000); // a first build of CoreDNS
    const resolver = { address: `127.31.${i + 1}.53`, port: coreDnsPort };
    const agent = createSocket("udp4");
    let fails = false;
    let asked = 0;
    let end: (() => Promise<void>) | undefined;

    before(async () => {
      agent.on("message", (message, from) => {
        asked++;
        const { id, questions } = decode(message);
        const answers = [{ type: "A" as const, name: questions?.[0]?.name ?? "", ttl: 0, data: "10.0.0.9" }];
        // The low four bits are the response code: 2 is SERVFAIL.
        const reply = fails ? { flags: 2 } : { answers };
        agent.send(encode({ type: "response", id, questions, ...reply }), from.port, from.address);
      });
      agent.bind(ports.dns, `127.31.${i + 1}.21`);
      await once(agent, "listening");
    });

    const directory = mkdtempSync(join(tmpdir(), "consul-stub-domain-"));
    after(async () => {
      await end?.();
      agent.close();
      rmSync(directory, { recursive: true, force: true });
    });

    const addresses = ({ answers }: Reply) => answers.flatMap((answer) => (answer.type === "A" ? [answer.data] : []));

    it("is taken, and answered by the agent", async () => {
      end = await startCoreDns(directory, resolver.address, `127.31.${i + 1}.21`, "127.0.0.1:9", tool);
      let reply: Reply | undefined;
      // One that has ended at its first line never answers.
      for (let tries = 0; reply === undefined && tries < 5; tries++) {
        await sleep(500);
        reply = await ask(resolver, "web.service.consul").catch(() => undefined);
      }
      ok(reply, "CoreDNS does not answer");
      deepEqual(addresses(reply), ["10.0.0.9"]);
    });

    it("keeps the word of an agent that could not answer for 5 s", async () => {
      fails = true;
      equal((await ask(resolver, "new.service.consul")).rcode, "SERVFAIL");
      fails = false;
      const before = asked;
      equal((await ask(resolver, "new.service.consul")).rcode, "SERVFAIL");
      equal(asked, before);
      await sleep(6000);
      deepEqual(addresses(await ask(resolver, "new.service.consul")), ["10.0.0.9"]);
    });
  });
}
