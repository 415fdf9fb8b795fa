import { deepEqual, equal, notEqual, ok } from "assert/strict";
import { FixtureRun, runFixture } from "../../cli/offline/fixtures";
import { getUpdateEffect } from "../../lib/instance/diff";
import { Tags } from "../../lib/instance/tags";

function run(stack: string, tokens: object): Promise<FixtureRun> {
  return runFixture(stack, (config) => {
    Object.assign(config, { "consul:tokens": JSON.stringify(tokens), "consul:exportSecrets": "true" });
  });
}

function listNames({ resources }: FixtureRun, pattern: RegExp): string[] {
  return resources.flatMap(({ name }) => (pattern.test(name) ? [name] : [])).sort();
}

function getToken({ outputs }: FixtureRun): string {
  return String(outputs.managementToken?.value);
}

function getInstanceInputs({ resources }: FixtureRun): { tags: Tags; userData: string } {
  const instance = resources.find(({ type }) => type === "alicloud:ecs/instance:Instance");
  ok(instance);
  return instance.inputs as { tags: Tags; userData: string };
}

describe("a rotation of the management token", function () {
  this.timeout(300_000);

  it("reloads ECS servers in the first phase, and does not change them in the second", async () => {
    const before = await run("prod", {});
    const overlap = await run("prod", { managementGeneration: 2, keepOldManagementToken: true });
    const after = await run("prod", { managementGeneration: 2 });

    equal(getUpdateEffect(getInstanceInputs(before).tags, getInstanceInputs(overlap).tags, []), "reload");
    deepEqual(getInstanceInputs(after), getInstanceInputs(overlap));
    deepEqual(listNames(overlap, /overlap/), ["consul-trust-management-overlap"]);
    deepEqual(listNames(after, /management/), ["consul-trust-management-token", "consul-trust-management-token-v2"]);

    const userData = Buffer.from(getInstanceInputs(after).userData, "base64").toString();
    notEqual(getToken(after), getToken(before));
    deepEqual([userData.includes(getToken(after)), userData.includes(getToken(before))], [true, false]);
  });

  it("also replaces the tokens of the server pods and of the snapshot CronJob", async () => {
    const rotated = await run("dev", { managementGeneration: 2 });

    deepEqual(listNames(rotated, /server-0-token|access-consul-snapshots-\d/), [
      "consul-access-consul-snapshots-2",
      "consul-trust-consul-server-0-token-v2",
    ]);
  });
});
