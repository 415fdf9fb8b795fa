import { deepEqual, ok } from "assert/strict";
import { execFileSync } from "child_process";
import { existsSync, readdirSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";

const { table } = require("../plan") as { table: Readonly<Record<string, unknown>> };

function listFiles(...args: string[]): string[] {
  const output = execFileSync(process.execPath, ["test/run.js", ...args, "--list"], { cwd: programDir });
  return output.toString().split("\n").filter(Boolean);
}

describe("the test plan", () => {
  it("lists only files that exist", () => {
    const stale = Object.keys(table).filter((name) => !existsSync(join(programDir, "test", `${name}.test.ts`)));
    deepEqual(stale, []);
  });

  it("runs every test file in exactly one suite of the full run", () => {
    const testFiles = readdirSync(join(programDir, "test"), { recursive: true, encoding: "utf8" })
      .filter((file) => file.endsWith(".test.ts"))
      .map((file) => `test/${file}`);

    const planned = ["test", "system", "engine", "e2e"].flatMap((suite) => listFiles(suite, "--full"));

    deepEqual(planned.sort(), testFiles.sort());
  });

  it("runs an unlisted file by default, and the fault matrix only without --core", () => {
    ok(listFiles().includes("test/unit/plan.test.ts"));
    ok(listFiles("system").includes("test/local/matrix.test.ts"));
    ok(!listFiles("system", "--core").includes("test/local/matrix.test.ts"));
  });
});
