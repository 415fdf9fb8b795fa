import { deepEqual, rejects } from "assert/strict";
import { FixtureProviders, FixtureRun, prodServersOutputs, runFixture } from "../../cli/offline/fixtures";
import { editConfigBlock } from "../support/program/edit";

const group = "sg-uf6example000000000n";

function runAgentStack(retryJoin: readonly string[]): Promise<FixtureRun> {
  const setGroup = (config: Record<string, string>): void => {
    editConfigBlock(config, "agents", (agents) => (agents.nodeSecurityGroupId = group));
    delete config["consul:monitoring"];
  };
  return runFixture("prod-agents", setGroup, new FixtureProviders({ ...prodServersOutputs, retryJoin }));
}

/** The properties by which ECS tells two rules apart. */
function listNodeRules({ resources }: FixtureRun): string[] {
  return resources
    .filter(({ inputs }) => inputs.securityGroupId === group)
    .map(({ inputs }) => [inputs.ipProtocol, inputs.portRange, inputs.cidrIp, inputs.priority].map(String).join(" "))
    .sort();
}

describe("an agent stack with agents.nodeSecurityGroupId", function () {
  this.timeout("1m");

  it("admits gossip from the servers of the server stack", async () => {
    deepEqual(listNodeRules(await runAgentStack(["10.1.0.1", "10.1.1.1"])), [
      "tcp 8301/8301 10.1.0.1/32 2",
      "tcp 8301/8301 10.1.1.1/32 2",
      "udp 8301/8301 10.1.0.1/32 2",
      "udp 8301/8301 10.1.1.1/32 2",
    ]);
  });

  it("shares no rule with a server stack that opens the same group, because deleting one would delete both", async () => {
    const ofServers = listNodeRules(await runFixture("prod-servers"));
    const ofAgents = listNodeRules(await runAgentStack(prodServersOutputs.retryJoin as string[]));

    deepEqual(
      { servers: ofServers.length, agents: ofAgents.length, distinct: new Set([...ofServers, ...ofAgents]).size },
      { servers: 6, agents: 6, distinct: 12 },
    );
  });

  it("is rejected if the servers are pods", () =>
    rejects(runAgentStack(["consul-server-0.consul-server.consul.svc"]), /have no static IP addresses/));
});
