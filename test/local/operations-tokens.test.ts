import { deepEqual, equal, notEqual, rejects } from "assert/strict";
import { fetchServerCertificate } from "../support/harness/trust";
import { OperationsFixture } from "../support/local/operations";

describe("operations: agent token rotation, certificate renewal, and agents in another stack", function () {
  this.timeout(900_000);
  let fixture: OperationsFixture;

  before(async function () {
    this.timeout(1_800_000); // Consul may have to be built first
    fixture = await OperationsFixture.start();
  });
  after(() => fixture.stop());

  const listAgentTokens = async () => {
    const tokens = await fixture.cluster
      .api("server-1")
      .get<{ AccessorID: string; Description: string }[]>("acl/tokens");
    return tokens
      .filter(({ Description }) => Description === "Agents [consul-alicloud:agents]")
      .map(({ AccessorID }) => AccessorID);
  };

  it("creates the new agent token, restarts the agents, and only then revokes the old token", async () => {
    const { cluster } = fixture;
    const [oldAccessor] = await listAgentTokens();
    const oldSecret = cluster.agentToken;
    const tokensDuringRollout: string[][] = [];

    await fixture.upUnderLoad({ "consul:tokens": '{"agentGeneration":2}' }, async (node) => {
      if (node.startsWith("agent")) tokensDuringRollout.push(await listAgentTokens());
    });

    for (const tokens of tokensDuringRollout) deepEqual([tokens.length, tokens.includes(oldAccessor ?? "")], [2, true]);
    equal(tokensDuringRollout.length, 3);
    const tokensAfter = await listAgentTokens();
    deepEqual([tokensAfter.length, tokensAfter.includes(oldAccessor ?? "")], [1, false]);
    notEqual(cluster.agentToken, oldSecret);
    await rejects(cluster.api("server-1", oldSecret).get("catalog/nodes"), /403/);
  });

  it("renews the servers' certificates one at a time", async () => {
    const { cluster } = fixture;
    const fetchSerials = async () =>
      Promise.all(
        ["server-1", "server-2", "server-3"].map(
          async (name) => (await fetchServerCertificate(cluster, name)).serialNumber,
        ),
      );
    const serialsBefore = await fetchSerials();

    await fixture.upUnderLoad({ "consul:certificates": '{"serverDays":366}' });

    for (const [i, serial] of (await fetchSerials()).entries()) notEqual(serial, serialsBefore[i]);
  });

  it("does not switch to a CA that an agent in another stack does not trust yet", async () => {
    const { cluster, rollout } = fixture;
    rollout.otherStackAgents = ["agent-3"];
    await rollout.up({ "consul:certificates": '{"caGeneration":1,"caAlsoTrusted":[2]}' });
    const leader = await cluster.waitForLeader();

    rollout.waitMinutes = 0.2;
    const switched = '{"caGeneration":2,"caAlsoTrusted":[1]}';
    await rejects(
      rollout.up({ "consul:certificates": switched }),
      /^Error: cannot update server-1 \(configuration\), timed out after .*:\n +these nodes do not trust the new CA yet: agent-3$/m,
    );
    equal(await cluster.waitForLeader(), leader);

    rollout.waitMinutes = 3;
    rollout.otherStackAgents = [];
    await cluster.restart("agent-3");
    await cluster.waitUntilReady();
    await cluster.waitForCatalogSync();
    await rollout.up({ "consul:certificates": switched });
  });
});
