import { equal } from "assert/strict";
import { FixtureProviders } from "../../cli/offline/fixtures";
import { runProgram } from "../../cli/offline/run-program";
import { getStackReference } from "../../settings/loading/sdk";

describe("the stack in the commands that an offline run suggests", () => {
  for (const [given, suggested] of [
    ["prod", "prod"],
    ["organization/consul/prod", "prod"],
    ["acme/prod", "acme/prod"],
    ["acme/consul/prod", "acme/prod"],
  ] as const) {
    it(`is ${suggested} for ${given}`, async () => {
      const { outputs } = await runProgram(given, {}, new FixtureProviders(), () => ({ stack: getStackReference() }));

      equal(outputs.stack?.value, suggested);
    });
  }
});
