import { deepEqual, equal, ok, rejects } from "assert/strict";
import { chunk } from "../../lib/util/collections";
import { useCleanups } from "../support/runner/cleanup";
import { pairNeighbors, SimulatedAgents } from "../support/system/agent-rollout";
import { findKubeSkipReason, Kube, startKube } from "../support/system/kube";
import { buildExtraNodes, missingImage, realNodes } from "../support/system/kube-objects";
import { skipFor } from "../support/runner/tools";

const nodeCount = 1000;

// Each node takes 16 s: 1 s to stop the agent, 5 s until the new one is ready, and the default minReadySeconds.
const delays = { stop: 1000, start: 5000, work: 0 };
const minReadySeconds = 10;

describe("agent rollout on 1,000 nodes", function () {
  this.timeout("60m");
  let kube: Kube;
  let agents: SimulatedAgents;
  const defer = useCleanups();

  before(async function () {
    const skipReason = await findKubeSkipReason();
    if (skipReason !== undefined) skipFor(this, skipReason);

    kube = await startKube(delays);
    defer(() => kube.stop());
    const extraNodes = buildExtraNodes(nodeCount - realNodes.length);
    for (const nodes of chunk(extraNodes, 20)) await Promise.all(nodes.map((node) => kube.objects.create(node)));

    agents = new SimulatedAgents(kube);
    defer(() => agents.stopRecording());
    agents.services = pairNeighbors([...realNodes, ...extraNodes]);
    await agents.deploy(minReadySeconds);
    await agents.rollOut();
    await agents.startRecording();
  });

  it("restarts up to 5% of the agents at once by default, and empties no service", async () => {
    agents.resetRecords();
    const startedAt = Date.now();
    await agents.setImage("consul:2");
    deepEqual(await agents.rollOut(), []);

    const seconds = Math.round((Date.now() - startedAt) / 1000);
    console.log(`      ${nodeCount} nodes in ${seconds} s, at most ${agents.mostUnready} agents not ready at once`);
    equal((await agents.listNodes("with", "consul:2")).length, nodeCount);
    deepEqual([...agents.emptied], []);
    ok(agents.mostUnready > 25 && agents.mostUnready <= 50);
  });

  it("stops a bad image at the canary, and recovers after a revert", async () => {
    agents.resetRecords();
    await agents.setImage(missingImage);
    await rejects(agents.rollOut(), /stopped at the canary/);

    await agents.setImage("consul:2");
    deepEqual(await agents.rollOut(), []);
    deepEqual(await agents.listNodes("without", "consul:2"), []);
    equal(agents.mostUnready, 1);
  });
});
