import { deepEqual, equal } from "assert/strict";
import { spawnSync } from "child_process";
import { programDir } from "../../cli/project/paths";
import { buildExample } from "../../hack/tools/examples";
import { dependencies } from "../../hack/tools/pulumi-sdk/package.json";
import { readClusterArgs } from "../support/program/cluster-args";
import type { UnitTestReport } from "../support/program/user-unit-test";

describe("ConsulCluster under a user's mocks", function () {
  this.timeout("10m");

  for (const sdk of ["oldest", "newest"]) {
    it(`declares its resources, and opens no socket and starts no process: ${sdk} SDK`, async () => {
      const clusters = [
        { ...readClusterArgs("prod"), contents: "examples/contents" },
        readClusterArgs("dev"),
        readClusterArgs("prod-agents"),
      ];
      const sdkDir = sdk === "newest" ? await buildExample("pulumi-sdk") : programDir;
      const args = [
        "--require=./lib/typescript-loader.js",
        "--require=./test/support/engine/failures/select-sdk.js",
        "test/support/program/user-unit-test.ts",
        JSON.stringify(clusters),
      ];
      const env = {
        PULUMI_SDK_DIR: sdkDir,
        ALICLOUD_ACCESS_KEY: "key",
        ALICLOUD_SECRET_KEY: "secret",
      };

      const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: programDir, env, encoding: "utf8" });

      equal(status, 0, stdout + stderr);
      const { version, attempts, runs } = JSON.parse(stdout.trim().split("\n").at(-1) ?? "") as UnitTestReport;
      const listWorkloads = (types: string[]) => types.join().match(/\b(Instance|StatefulSet|ContentsSync)\b/g);
      const onEcs = ["Instance", "Instance", "Instance", "ContentsSync"];
      equal(version === dependencies["@pulumi/pulumi"], sdk === "newest");
      deepEqual(attempts, []);
      deepEqual(runs.map(listWorkloads), [onEcs, onEcs, ["StatefulSet"], ["StatefulSet"], null, null]);
      equal(runs.filter((types) => types.some((type) => type.endsWith(":DaemonSet"))).length, runs.length);
    });
  }
});
