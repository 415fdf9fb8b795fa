import { deepEqual } from "assert/strict";
import { lostRegion } from "../support/scenarios/local/region";
import { runScenario } from "../support/scenarios/runner";
import { useCluster } from "../support/local/cluster";

describe("the region drill", function () {
  this.timeout(1_800_000); // Consul may have to be built first
  const standby = useCluster();

  it("moves every key into the standby, and none of the source's tokens or instances", async () => {
    const { measurements, violations } = await runScenario(lostRegion, standby);
    console.log(`      restored and verified in ${measurements.seconds.toFixed(1)} s`);

    deepEqual(violations, [], JSON.stringify({ violations, measurements }));
  });
});
