import { deepEqual, doesNotMatch, ok } from "assert/strict";
import { execFileSync } from "child_process";
import { programDir } from "../../../cli/project/paths";
import { SettingsError } from "../../../settings/validation";

describe("the start-up of commands", () => {
  it("loads no large library for status, exec and snapshot, which begin an incident, nor for contents, which teams run without Pulumi", () => {
    const script = `
      require("./cli/main");
      require("./cli/commands/status/status");
      require("./cli/commands/exec/exec");
      require("./cli/commands/snapshot/run");
      require("./cli/commands/contents/run");
      Object.keys(require.cache).join("\\n")`;

    const files = execFileSync(process.execPath, ["--require", "./lib/typescript-loader.js", "--print", script], {
      cwd: programDir,
      encoding: "utf8",
    });

    const libraries = files.match(/(?<=node_modules\/)(@pulumi|@grpc|@kubernetes|@alicloud|ali-oss|listr2)(?=\/)/g);
    deepEqual(new Set(libraries), new Set());
    doesNotMatch(files, /commands\/snapshot\/(restore|verify)/);
  });

  it("has errors for settings that Pulumi prints without a stack trace", async () => {
    const { RunError } = await import("@pulumi/pulumi/errors");

    ok(RunError.isInstance(new SettingsError([])));
  });
});
