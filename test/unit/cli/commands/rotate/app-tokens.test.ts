import { deepEqual, match, rejects } from "assert/strict";
import { inspectAppTokens } from "../../../../../cli/commands/rotate/app-tokens";
import type { DeployTarget } from "../../../../../cli/operation/targets";
import { formatEdit } from "../../../../../cli/project/edit-stack-file";
import { parseAgentSettings, useFakeCluster } from "../../../../support/fakes/preflight";

/** @param deployed the generations in the state, by application */
function buildTarget(name: string, deployed: Record<string, number[]>): DeployTarget {
  const entries = Object.entries(deployed);
  const apps = entries.map(([app, all]) => ({ name: app, tokenGeneration: Math.max(...all), revokeOldToken: false }));
  const resources = entries.flatMap(([app, all]) => all.map((generation) => `consul-access-${app}-${generation}`));

  const deployer = { listResourceNames: () => Promise.resolve(resources), hasChanges: () => Promise.resolve(false) };
  return { deployment: { name, settings: { apps } }, deployer } as unknown as DeployTarget;
}

async function listPhases(...targets: DeployTarget[]): Promise<string[][]> {
  const subjects = await inspectAppTokens(targets, false);
  return subjects.map(({ name, rotation }) => [
    name,
    ...rotation.phases.map(({ edits }) => edits.map(formatEdit).join()),
  ]);
}

describe("the rotation of all application tokens", () => {
  const servers = buildTarget("servers", {});

  it("takes two updates of each stack that has applications", async () => {
    deepEqual(
      await listPhases(servers, buildTarget("blue", { a: [1], "a-2": [1] }), buildTarget("green", { b: [1] })),
      [
        [
          "the tokens of a, a-2 in blue",
          "set apps[a].tokenGeneration to 2,set apps[a-2].tokenGeneration to 2",
          "set apps[a].revokedGeneration to 1,set apps[a-2].revokedGeneration to 1",
        ],
        ["the tokens of b in green", "set apps[b].tokenGeneration to 2", "set apps[b].revokedGeneration to 1"],
      ],
    );
  });

  it("only finishes the rotations that are under way, if there are any", async () => {
    deepEqual(await listPhases(servers, buildTarget("blue", { a: [1], b: [2, 3] }), buildTarget("green", { c: [1] })), [
      ["the tokens of b in blue", "", "set apps[b].revokedGeneration to 2"],
    ]);
  });

  describe("of which only some run in Kubernetes", () => {
    const cluster = useFakeCluster();

    it("revokes only those whose pods it restarts", async () => {
      const settings = parseAgentSettings({ apps: [{ name: "on-a-vm" }, { name: "orders", namespace: "shop" }] });
      const { deployer } = buildTarget("blue", { "on-a-vm": [1], orders: [1] });
      const deployment = { name: "blue", settings, kubernetes: cluster.access(settings).getKubectlOptions };
      const target = { deployment, deployer } as unknown as DeployTarget;

      deepEqual(await listPhases(target), [
        [
          "the tokens of on-a-vm, orders in blue",
          "set apps[on-a-vm].tokenGeneration to 2,set apps[orders].tokenGeneration to 2",
          "set apps[orders].revokedGeneration to 1",
        ],
      ]);
      match((await inspectAppTokens([target], false))[0]?.note ?? "", /still valid\.\nGive on-a-vm its new token/);
    });
  });

  it("fails if there is no application", () => rejects(listPhases(servers), /consul:apps has no application/));
});
