import { deepEqual, equal, ok, rejects } from "assert/strict";
import { logToStderr } from "../../cli/tools/progress";
import { findPreviousConsul } from "../support/harness/previous-consul";
import { isNewer } from "../../lib/consul/versions/releases";
import { resolveTestedConsul, testedVersion } from "../support/runner/consul-binary";
import { OperationsFixture } from "../support/local/operations";

describe("operations: upgrades, configuration changes, and an unhealthy cluster", function () {
  this.timeout(900_000);
  let fixture: OperationsFixture;
  /** The version to upgrade to. The cluster starts one minor version earlier. */
  let targetVersion: string;
  let targetBinary: string;
  let previousBinary: string;

  before(async function () {
    this.timeout(1_800_000); // Consul may have to be built first
    targetBinary = await resolveTestedConsul();
    targetVersion = testedVersion;
    const previous = await findPreviousConsul(targetVersion, logToStderr);
    previousBinary = previous.binary;
    fixture = await OperationsFixture.start({
      config: { "consul:version": previous.version },
      binary: previousBinary,
    });
  });
  after(() => fixture.stop());

  it("upgrades Consul one node at a time, and rejects a downgrade", async () => {
    const { cluster, rollout } = fixture;
    const fetchVersions = async () => {
      const members = await cluster.api("server-1").get<{ Name: string; Tags: { build: string } }[]>("agent/members");
      return members.map(({ Tags }) => Tags.build.replace(/:.*/, ""));
    };
    const oldVersions = await fetchVersions();
    equal(new Set(oldVersions).size, 1);
    ok(isNewer(targetVersion, oldVersions[0] ?? ""), `${targetVersion} after ${oldVersions[0] ?? ""}`);

    cluster.consul = targetBinary;
    // Gossip delivers the last agent's new version to server-1 shortly after that agent has restarted.
    const waitUntilUpgraded = () =>
      cluster.waitFor("a node reports a different version", async () => {
        deepEqual(await fetchVersions(), Array(6).fill(targetVersion));
      });
    await fixture.upUnderLoad({ "consul:version": targetVersion });
    await waitUntilUpgraded();

    cluster.consul = previousBinary;
    await rejects(rollout.up({ "consul:version": oldVersions[0] ?? "" }), /cannot downgrade Consul from/);

    cluster.consul = targetBinary;
    await rollout.up({ "consul:version": targetVersion });
    await waitUntilUpgraded();
  });

  it("reloads servers and restarts agents one at a time when the log level changes", async () => {
    const { cluster } = fixture;
    const order: string[] = [];
    const leaders: string[] = [];

    await fixture.upUnderLoad({ "consul:logLevel": "warn" }, async (node) => {
      order.push(node);
      leaders.push(await cluster.waitForLeader());
    });

    deepEqual(order, ["server-1", "server-2", "server-3", "agent-1", "agent-2", "agent-3"]);
    for (const name of order.slice(0, 3)) ok(!(cluster.logs(name).split("\n").at(-2) ?? "").includes("[INFO]"));
    equal(await cluster.waitForLeader(), leaders.at(3));
  });

  describe("if the cluster is already unhealthy", () => {
    before(() => (fixture.rollout.waitMinutes = 0.2));
    after(() => (fixture.rollout.waitMinutes = 3));
    const getServerPids = () => ["server-1", "server-2", "server-3"].map((name) => fixture.cluster.pid(name));

    it("restarts no server while one is stopped", async () => {
      const { cluster, rollout } = fixture;
      await cluster.kill("server-2");
      const pidsBefore = getServerPids();

      await rejects(
        rollout.up({ "consul:telemetryRetention": "400s" }), // needs a restart; a reload would skip the quorum gate
        /cannot update server-1 \(configuration\):\n {2}server-2 \(i-server-2\) is Stopped: start it: `aliyun ecs StartInstance --InstanceId i-server-2`/,
      );

      deepEqual(getServerPids(), pidsBefore);
      cluster.start("server-2");
    });

    it("restarts no server while one is unresponsive", async () => {
      const { cluster, rollout } = fixture;
      cluster.pause("server-3");
      const pidsBefore = getServerPids();

      await rejects(
        rollout.up({}),
        /cannot update server-1 \(configuration\), timed out after .*:\n +server-3 is running, but Consul is not responding/,
      );

      deepEqual(getServerPids(), pidsBefore);
      cluster.resume("server-3");
    });

    it("resumes once the cluster is healthy", async () => {
      fixture.rollout.waitMinutes = 3;
      await fixture.upUnderLoad({});
    });
  });
});
