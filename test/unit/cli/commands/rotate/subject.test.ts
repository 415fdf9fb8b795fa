import { rejects } from "assert/strict";
import { assertRetired } from "../../../../../cli/commands/rotate/subject";
import type { Deployment } from "../../../../../cli/deployment/deployment";

/** @param outputs what stale-credentials.sh prints in each run. The last one repeats. */
function verify(...outputs: string[]): Promise<void> {
  const servers = {
    listActive: () => Promise.resolve([{ id: "1", name: "consul-1" }]),
    run: () => Promise.resolve(new Map([["1", { output: outputs.length > 1 ? outputs.shift() : outputs[0] }]])),
  };
  const deployment = { name: "prod", outputs: { gossipKeys: ["key"], agentToken: "token" }, servers };
  return assertRetired(deployment as unknown as Deployment, "gossip key", "key");
}

describe("the last step of a rotation", () => {
  it("outlasts a scale-in, during which Consul cannot list its keys", async () => {
    await verify("unknown-key", "unknown-key", "none");
  });

  it("fails if the old key is still installed, or the keys are never listed", async () => {
    await rejects(verify("unknown-key", "key"), /the old gossip key still works/);
    await rejects(verify("unknown-key"), /cannot verify that the old gossip key no longer works/);
  });
});
