import { deepEqual, equal, ok } from "assert/strict";
import { ports } from "../../lib/consul/config/node-config";
import { useCluster } from "../support/local/cluster";
import { coreDnsPort, startCoreDns } from "../support/local/coredns";
import { queryDns, Reply, resolve } from "../support/local/dns-client";

/** The instances do not fit in one UDP message, so a client must get either all of them or the truncation flag. */
describe("DNS for a service with 200 instances", function () {
  this.timeout(600_000);
  const cluster = useCluster();
  const { prefix } = cluster;
  const name = "many.service.consul";
  const all = Array.from({ length: 200 }, (_, i) => `10.0.1.${i + 1}`).sort();
  const agent = { address: `${prefix}.21`, port: ports.dns };
  const coreDns = { address: `${prefix}.53`, port: coreDnsPort };

  before(async function () {
    this.timeout(1_800_000); // may build CoreDNS and Consul

    const register = (Address: string) =>
      cluster
        .api("agent-1")
        .put("agent/service/register", { ID: `many-${Address}`, Name: "many", Port: 8080, Address });
    // The agent registers one service at a time, so concurrent requests would all share one timeout.
    for (const address of all) await register(address);
    await cluster.waitFor("not all instances resolve", async () =>
      deepEqual(addresses(await queryDns(agent, name, "A", "tcp")), all),
    );
  });

  const addresses = ({ answers }: Reply) =>
    answers.flatMap((answer) => (answer.type === "A" ? [answer.data] : [])).sort();
  const countSrvRecords = ({ answers }: Reply) => answers.filter(({ type }) => type === "SRV").length;

  it("keeps a service up to date after it was queried with ?cached", async () => {
    const api = cluster.api("agent-1");
    const serviceNames = Array.from({ length: 400 }, (_, i) => `asked-${i}`);
    const forEachInBatches = async (work: (service: string, i: number) => Promise<unknown>) => {
      for (let i = 0; i < serviceNames.length; i += 20) await Promise.all(serviceNames.slice(i, i + 20).map(work));
    };
    const register = (Name: string, Address: string) =>
      api.put("agent/service/register", { ID: `${Name}-${Address}`, Name, Port: 80, Address });
    const resolveAddresses = async (service: string) =>
      addresses(await queryDns(agent, `${service}.service.consul`, "A", "tcp"));

    await forEachInBatches((service) => register(service, "10.0.2.1"));
    await cluster.waitFor("not all services are in the catalog", async () => {
      const services = await api.get<object>("catalog/services?consistent");
      deepEqual(
        serviceNames.filter((service) => !(service in services)),
        [],
      );
    });

    // Some clients disconnect before the agent gets its first result and starts watching the service.
    const url = (service: string) => `${api.address}/v1/health/service/${service}?passing&cached`;
    await forEachInBatches((service, i) =>
      fetch(url(service), { signal: AbortSignal.timeout(i) }).catch(() => undefined),
    );
    await forEachInBatches(resolveAddresses);
    await forEachInBatches((service) => register(service, "10.0.2.2"));

    let stale = serviceNames;
    await cluster.waitFor("DNS answers are still stale", async () => {
      const answers = await Promise.all(
        stale.map(async (service) => ({ service, count: (await resolveAddresses(service)).length })),
      );
      stale = answers.filter(({ count }) => count < 2).map(({ service }) => service);
      deepEqual(stale, []);
    });
  });

  it("sets the truncation flag over UDP, with and without EDNS", async () => {
    for (const type of ["A", "SRV"] as const) {
      for (const transport of ["udp", { edns: 1232 }] as const) {
        const reply = await queryDns(agent, name, type, transport);
        ok(
          reply.truncated,
          `${type}, ${JSON.stringify(transport)}: ${reply.answers.length} answers without the TC flag`,
        );
        ok(reply.size <= (transport === "udp" ? 512 : transport.edns), `${reply.size} bytes`);
      }
    }
  });

  // A resolver with or without EDNS can be the first to fill the CoreDNS cache.
  for (const [variant, edns] of [
    ["without EDNS", undefined],
    ["with EDNS", 1232],
  ] as const) {
    it(`returns all instances to a resolver ${variant}, directly from the agent`, async () => {
      deepEqual(addresses(await resolve(agent, name, "A", edns)), all);
      equal(countSrvRecords(await resolve(agent, name, "SRV", edns)), all.length);
    });

    it(`returns all instances to a resolver ${variant} through CoreDNS, uncached and cached`, async () => {
      // Start a new CoreDNS so that its cache is empty.
      const stopCoreDns = await startCoreDns(cluster.tempDir, coreDns.address, agent.address, "127.0.0.1:9");
      try {
        await cluster.waitFor("CoreDNS is not responding", () => queryDns(coreDns, "none.service.consul", "A", "tcp"));
        for (let i = 0; i < 3; i++) {
          deepEqual(addresses(await resolve(coreDns, name, "A", edns)), all);
          equal(countSrvRecords(await resolve(coreDns, name, "SRV", edns)), all.length);
        }
        deepEqual(addresses(await queryDns(coreDns, name, "A", "tcp")), all);
      } finally {
        await stopCoreDns();
      }
    });
  }

  it("omits node metadata to keep responses small", async () => {
    const reply = await queryDns(agent, name, "SRV", "tcp");
    deepEqual([...new Set(reply.additionals.map(({ type }) => type))], ["A"]);
    console.log(`      ${all.length} SRV records: ${reply.size} bytes`);
  });
});
