// test/engine/refused-destroy.test.ts runs the destroys.

import { deepEqual } from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import type { RegisteredResource } from "../../cli/offline/resource-recorder";
import { applyToJson, Change } from "../support/program/setting-changes";

const protectedStacks: Record<string, [string, Change]> = {
  "servers and agents": ["prod", {}],
  "servers and agents without applications": ["prod", { apps: undefined, logins: undefined }],
  "a server stack": ["prod-servers", {}],
  "a server stack with tokens": ["prod-servers", { apps: [{ name: "orders" }] }],
  "an agent stack": ["prod-agents", {}],
  "server pods": ["dev", { environment: "prod", "servers.ui": true }],
};

async function listResources(stack: string, change: Change): Promise<readonly RegisteredResource[]> {
  return (await runFixture(stack, (config) => applyToJson(config, change))).resources;
}

/** What the engine keeps for the sake of a resource: its parent, its provider and its dependencies, transitively. */
function listKeptUrns(resources: readonly RegisteredResource[], names: readonly string[]): Set<string> {
  const kept = new Set(resources.filter(({ name }) => names.includes(name)).map(({ urn }) => urn));

  for (const urn of kept) {
    const options = resources.find((resource) => resource.urn === urn)?.options;
    if (options === undefined) continue;

    const provider = options.provider.replace(/::[^:]*$/, "");
    for (const dependency of [options.parent, provider, ...options.dependsOn]) kept.add(dependency);
  }
  return kept;
}

describe("the protection from a destroy", () => {
  for (const [description, [stack, change]] of Object.entries(protectedStacks)) {
    it(`covers every resource of ${description}`, async () => {
      const resources = await listResources(stack, change);
      const kept = listKeptUrns(resources, ["consul-deletion-protection", "consul-tokens-to-revoke-first"]);

      deepEqual(
        {
          protect: resources.find(({ name }) => name === "consul-deletion-protection")?.options.protect,
          uncovered: resources.filter(({ urn }) => !kept.has(urn)).map(({ name }) => name),
        },
        { protect: true, uncovered: [] },
      );
    });
  }

  it("is off if nothing else is protected", async () => {
    const resources = await listResources("prod-servers", { environment: "staging" });

    deepEqual(
      resources.filter(({ options }) => options.protect),
      [],
    );
  });
});
