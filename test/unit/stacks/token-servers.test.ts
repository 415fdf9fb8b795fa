import { deepEqual } from "assert/strict";
import type { Settings } from "../../../settings";
import { listNamedTolerations } from "../../../stacks/token-servers";

describe("listNamedTolerations", () => {
  it("has the taints that the settings name, but none that a NotReady node has", () => {
    const [pool, system] = ["pool", "system"].map((key) => ({ key, operator: "Exists" }));
    const tolerations = [{ operator: "Exists" }, { key: "node.kubernetes.io/unreachable", operator: "Exists" }, pool];
    const agents = { platform: "kubernetes", tolerations, controller: { tolerations: [system] } };

    deepEqual(listNamedTolerations({ agents } as unknown as Settings), [pool, system]);
  });
});
