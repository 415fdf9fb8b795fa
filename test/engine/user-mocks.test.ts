import { deepEqual, equal } from "assert/strict";
import { spawnSync } from "child_process";
import { programDir } from "../../cli/project/paths";
import { readClusterArgs } from "../support/program/cluster-args";
import type { UnitTestReport } from "../support/program/user-unit-test";

describe("ConsulCluster under a user's mocks", function () {
  this.timeout("10m");

  it("declares its resources, and opens no socket and starts no process", () => {
    const clusters = [
      { ...readClusterArgs("prod"), contents: "examples/contents" },
      readClusterArgs("dev"),
      readClusterArgs("prod-agents"),
    ];
    const args = [
      "--require=./lib/typescript-loader.js",
      "test/support/program/user-unit-test.ts",
      JSON.stringify(clusters),
    ];
    const env = {
      ALICLOUD_ACCESS_KEY: "key",
      ALICLOUD_SECRET_KEY: "secret",
    };

    const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: programDir, env, encoding: "utf8" });

    equal(status, 0, stdout + stderr);
    const { attempts, runs } = JSON.parse(stdout.trim().split("\n").at(-1) ?? "") as UnitTestReport;
    const listWorkloads = (types: string[]) => types.join().match(/\b(Instance|StatefulSet|ContentsSync)\b/g);
    const onEcs = ["Instance", "Instance", "Instance", "ContentsSync"];
    deepEqual(attempts, []);
    deepEqual(runs.map(listWorkloads), [onEcs, onEcs, ["StatefulSet"], ["StatefulSet"], null, null]);
    equal(runs.filter((types) => types.some((type) => type.endsWith(":DaemonSet"))).length, runs.length);
  });
});
