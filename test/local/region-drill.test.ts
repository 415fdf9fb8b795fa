import { deepEqual } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { reservePrefix } from "../support/local/addresses";
import { lostRegion } from "../support/scenarios/local/region";
import { runScenario } from "../support/scenarios/runner";

describe("the region drill", function () {
  this.timeout(1_800_000); // Consul may have to be built first
  const dir = mkdtempSync(join(tmpdir(), "consul-region-drill-"));
  let standby: Cluster | undefined;

  after(async () => {
    await standby?.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  it("moves every key into the standby, and none of the source's tokens or instances", async () => {
    standby = await startCluster({ dir, config: loopbackConfig(reservePrefix(), 3, 1) });

    const { measurements, violations } = await runScenario(lostRegion, standby);
    console.log(`      restored and verified in ${measurements.seconds.toFixed(1)} s`);

    deepEqual(violations, [], JSON.stringify({ violations, measurements }));
  });
});
