import { deepEqual, match, rejects } from "assert/strict";
import { listAffectedPods } from "../../../../components/guards/affected-pods";
import { describePod, parseAgentSettings, startRun, useFakeCluster } from "../../../support/fakes/preflight";

describe("the pods that a removal affects", () => {
  const cluster = useFakeCluster();

  async function list(): Promise<unknown[]> {
    const removal = { change: "this update would remove it", namespaces: ["shop", "web"], overrideHint: "Confirm it" };
    const pods = await listAffectedPods(cluster.access(parseAgentSettings()), removal);
    return pods.map(({ metadata }) => metadata.name);
  }

  it("are those of each namespace that have not ended and are not terminating", async () => {
    cluster.pods = [
      describePod("shop/running"),
      describePod("shop/ended", { status: { phase: "Succeeded" } }),
      describePod("shop/terminating", { metadata: { deletionTimestamp: "2026-01-01T00:00:00Z" } }),
      describePod("web/pending", { status: { phase: "Pending" } }),
      describePod("other/unrelated"),
    ];

    deepEqual(await list(), ["running", "pending"]);
  });

  it("reject an update if they cannot be listed, and only warn in a preview", async () => {
    cluster.responses["/api/v1/namespaces/web/pods"] = 403;
    await rejects(list(), /cannot check whether pods there need it: .*Confirm it/);

    await startRun("preview");
    deepEqual(await list(), []);
    match(cluster.warnings.join(), /The update checks again/);
  });
});
