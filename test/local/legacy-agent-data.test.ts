import { deepEqual } from "assert/strict";
import { eventually } from "../support/harness/health";
import { reservePrefix } from "../support/local/addresses";
import { LegacyCluster } from "../support/local/legacy-cluster";
import { prepareAgentData } from "../support/program/agent-init";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { createTempDir } from "../support/runner/temp-dir";

describe("an agent pod of existing servers, with the data directory of their old agent", function () {
  this.timeout("10m");
  const defer = useCleanups();

  it("keeps an instance out of discovery whose script check failed", async () => {
    const prefix = reservePrefix();
    const cluster = new LegacyCluster({
      consul: await resolveTestedConsul(),
      directory: createTempDir(),
      servers: [{ name: "server", address: `${prefix}.1` }],
      clients: [{ name: "node", address: `${prefix}.2` }],
      server: { server: true, bootstrap_expect: 1 },
      client: {},
    });
    defer(() => cluster.stop());

    const waitForChecks = (expected: readonly string[]) =>
      eventually("the catalog has other checks", async () => {
        const checks = await cluster.api("server").get<{ Type: string; Status: string }[]>("health/checks/report");
        deepEqual(
          checks.map(({ Type, Status }) => `${Type} ${Status}`),
          expected,
        );
      });

    cluster.start("server");
    cluster.start("node", { enable_script_checks: true });
    const instance = { Name: "report", Check: { Args: ["sh", "-c", "exit 2"], Interval: "1s" } };
    await eventually("the agent is down", () => cluster.api("node").put("agent/service/register", instance));
    await waitForChecks(["script critical"]);

    await cluster.stopNode("node", "SIGKILL");
    await prepareAgentData(cluster.getDataDir("node"), "node");
    cluster.start("node");

    await waitForChecks(["ttl critical"]);
    deepEqual(await cluster.api("server").get("health/service/report?passing"), []);
  });
});
