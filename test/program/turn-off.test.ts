// Compares a committed stack before and after a change of its settings. The weekly run also deploys each change, in
// test/engine/setting-changes.test.ts.
import { deepEqual, notDeepEqual } from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { runCommittedStack } from "../support/program/committed-run";
import { applyToJson, listHarmfulDeletions, turnOffs } from "../support/program/setting-changes";

describe("turning a feature off", () => {
  for (const stack of ["prod", "dev"] as const) {
    for (const change of turnOffs[stack]) {
      it(`deletes no data and nothing in use: ${Object.keys(change).join(", ")} in ${stack}`, async () => {
        const before = await runCommittedStack(stack);
        const after = await runFixture(stack, (config) => applyToJson(config, change));
        notDeepEqual(after.resources, before.resources);

        const remaining = new Set(after.resources.map(({ urn }) => urn));
        const deleted = before.resources.filter(({ urn, options }) => !remaining.has(urn) && !options.retainOnDelete);
        deepEqual(listHarmfulDeletions(deleted, after.resources), []);
      });
    }
  }
});
