import { equal, match } from "assert/strict";
import { spawnSync } from "child_process";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { outputsWithController } from "../support/program/example";

/** In the system suite because the first compilation of Pulumi's Kubernetes SDK for Go takes minutes. */
describe("the Go example stack", function () {
  this.timeout("25m");

  it("passes the Consul stack's environment to its container, and suggests a fix if there is none", () => {
    const { status, stdout, stderr } = spawnSync("go", ["test", "-count=1", "-v", "./..."], {
      cwd: join(programDir, "examples/stack-go"),
      env: { ...process.env, OUTPUTS: JSON.stringify(outputsWithController) },
      encoding: "utf8",
    });
    equal(status, 0, stdout + stderr);
    for (const test of ["TestEnvironment", "TestController", "TestUnknown", "TestBlanked"]) {
      match(stdout, new RegExp(`--- PASS: ${test}`));
    }
  });
});
