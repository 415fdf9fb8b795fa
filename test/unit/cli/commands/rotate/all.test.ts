import { deepEqual, rejects } from "assert/strict";
import { inspectAll } from "../../../../../cli/commands/rotate/all";
import type { DeployTarget } from "../../../../../cli/operation/targets";
import { parseAgentSettings } from "../../../../support/fakes/preflight";

/** A stack whose first generations are deployed, and whose servers report no stale credential. */
function buildTarget(name: string, changes: object, record?: object): DeployTarget {
  const servers = {
    listActive: () => Promise.resolve([{ id: "1", name: "consul-1" }]),
    run: () => Promise.resolve(new Map([["1", { output: "" }]])),
  };
  const deployment = {
    name,
    servers,
    settings: { ...parseAgentSettings({}), ...changes },
    outputs: { gossipKeys: ["key"], agentToken: "token" },
    pulumiConfig: record && { "consul-alicloud:rotateAll": JSON.stringify(record) },
  };
  const deployer = { listResourceNames: () => Promise.resolve([]), hasChanges: () => Promise.resolve(false) };
  return { deployment, deployer } as unknown as DeployTarget;
}

const withApp = (name: string): object => ({ apps: parseAgentSettings({ apps: [{ name }] }).apps });

describe("the plan of `rotate all`", () => {
  const agents = (): DeployTarget => buildTarget("agents", withApp("orders"));

  it("replaces the CA before the tokens that a server's key reveals, and includes the agent stacks", async () => {
    const { subjects, record } = await inspectAll([buildTarget("servers", withApp("billing")), agents()]);

    deepEqual(
      subjects.map(({ name }) => name),
      [
        "the CA of servers",
        "the management token of servers",
        "the agent token of servers",
        "the gossip key of servers",
        "the tokens of billing in servers",
        "the tokens of orders in agents",
      ],
    );
    deepEqual(new Set(Object.values(record ?? {})), new Set([2]));
  });

  it("resumes with the credentials that have not reached their recorded generation", async () => {
    const record = { ca: 2, "management-token": 1, "agent-token": 1, gossip: 2, "agents/orders": 2 };
    const certificates = { caGeneration: 2, caAlsoTrusted: [] };

    const { subjects } = await inspectAll([buildTarget("servers", { certificates }, record), agents()]);

    deepEqual(
      subjects.map(({ name }) => name),
      ["the gossip key of servers", "the tokens of orders in agents"],
    );
  });

  it("does not rotate an application's token a second time when it resumes", async () => {
    const record = { "servers/billing": 2, "servers/orders": 2 };
    const rotated = { name: "billing", tokenGeneration: 2, revokedGeneration: 1 };
    const { apps } = parseAgentSettings({ apps: [rotated, { name: "orders" }] });

    const { subjects } = await inspectAll([buildTarget("servers", { apps }, record)]);

    deepEqual(
      subjects.map(({ name }) => name),
      ["the tokens of orders in servers"],
    );
  });

  it("does not start during another rotation", async () => {
    const target = buildTarget("servers", { gossip: { generation: 1, alsoAccepted: [2] } });

    await rejects(inspectAll([target]), /another rotation is under way.*rotate -- gossip --stack servers/);
  });
});
