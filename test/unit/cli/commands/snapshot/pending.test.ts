import { equal } from "assert/strict";
import type { RestoreJob } from "../../../../../cli/commands/snapshot/comparison";
import { createPendingRestore, findAgentsRoot, hasReplacedCa } from "../../../../../cli/commands/snapshot/pending";
import type { PendingRestore } from "../../../../../lib/restore/records";

/** The record that a restore stores, if the cluster has this CA root and this unfinished restore when it starts. */
function startRestore(rootId: string, unfinished?: PendingRestore): PendingRestore {
  const summary = { digest: "", counts: { keys: 0 }, meta: { Index: 1 } };
  const comparison = { snapshot: { id: "", summary }, capture: { summary }, isFullState: false };
  const job = { comparison, args: [], rootId: findAgentsRoot(unfinished, { rootId }) } as unknown as RestoreJob;
  return createPendingRestore(job, "run", "safety");
}

describe("the agents' certificates after a restore", () => {
  it("are renewed only if it has replaced the CA", () => {
    equal(hasReplacedCa(startRestore("old"), { rootId: "restored" }), true);
    equal(hasReplacedCa(startRestore("old"), { rootId: "old" }), false);
    equal(hasReplacedCa(startRestore("old"), { rootId: "" }), false);
  });

  it("are renewed if an unfinished restore has replaced the CA, however many have started since", () => {
    const second = startRestore("restored", startRestore("old"));

    equal(hasReplacedCa(second, { rootId: "restored" }), true);
    equal(hasReplacedCa(startRestore("restored", second), { rootId: "restored" }), true);
  });

  it("are left alone if an unfinished restore has kept the CA", () => {
    equal(hasReplacedCa(startRestore("old", startRestore("old")), { rootId: "old" }), false);
  });
});
