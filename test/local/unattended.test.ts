import { equal, ok } from "assert/strict";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { fetchServerCertificate } from "../support/harness/trust";
import { OperationsFixture } from "../support/local/operations";

const twoYearsMs = 731 * 86_400_000;

// libfaketime cannot move the clock of a Go program, so the stack's credentials are issued two years ago instead.
describe("a stack with the default lifetimes on which nobody has run anything for two years", function () {
  this.timeout("30m");
  let fixture: OperationsFixture;

  before(async () => {
    fixture = await OperationsFixture.start({
      binary: await resolveTestedConsul(),
      now: () => new Date(Date.now() - twoYearsMs),
    });
  });
  after(() => fixture.stop());

  it("restarts a server, and admits an agent that has no certificate yet", async () => {
    const { cluster } = fixture;

    await cluster.restart("server-1");
    await cluster.stopNode("agent-3");
    cluster.wipe("agent-3");
    cluster.start("agent-3");

    for (const node of ["server-1", "agent-3"]) {
      await cluster.waitFor(`${node} does not reach the leader`, async () => {
        equal((await cluster.api(node).get<object[]>("health/service/web?passing&consistent")).length, 2);
      });
    }

    const { valid_from: issued } = await fetchServerCertificate(cluster, "server-1");
    ok(Date.parse(issued) <= Date.now() - twoYearsMs, `the certificate was renewed on ${issued}`);
  });

  it("has no token, and no CA for the agents, that Consul lets expire in that time", async () => {
    const api = fixture.cluster.api("server-2");
    const { Roots: roots } = await api.get<{ Roots: { NotAfter: string }[] }>("connect/ca/roots");
    const tokens = await api.get<{ ExpirationTime?: string }[]>("acl/tokens");

    ok(roots.length > 0 && roots.every(({ NotAfter }) => Date.parse(NotAfter) > Date.now() + twoYearsMs));
    ok(tokens.length > 0 && tokens.every(({ ExpirationTime }) => ExpirationTime === undefined));
  });
});
