import { equal } from "assert/strict";
import type { CommandResult } from "../../../../../lib/transport/transport";
import { discountUnusedVersion } from "../../../../../lib/update/guards/unused-version";
import type { EcsUpdate } from "../../../../../lib/update/update";
import { createScriptedServers } from "../../../../support/fakes/scripted-servers";

/** @returns the version that counts as deployed on consul-2, if the settings have 1.22.7 */
async function findDeployed(tagged: string, response: CommandResult): Promise<string | undefined> {
  const transport = createScriptedServers((call) => (call.startsWith("consul-2") ? response : { output: "unused" }));
  const update = { transport, settings: { version: "1.22.7" } } as unknown as EcsUpdate;
  return (await discountUnusedVersion(update, "consul-2", { "consul-version": tagged }))["consul-version"];
}

describe("discountUnusedVersion", () => {
  it("allows an earlier version only if that server confirms that the tagged one has never run", async () => {
    equal(await findDeployed("2.1.1", { output: "unused\n" }), "1.22.7");
    equal(await findDeployed("2.1.1", { output: "" }), "2.1.1");
    equal(await findDeployed("2.1.1", { problem: "timed out" }), "2.1.1");
  });

  it("leaves an upgrade to its own checks", async () =>
    equal(await findDeployed("1.14.11", { output: "unused" }), "1.14.11"));
});
