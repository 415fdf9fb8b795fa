import { deepEqual, match } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { applyNodeArgs, getProgramDirectory } from "../../../../cli/project/node-args";
import { writeFiles } from "../../../support/project/files";
import { useTempDir } from "../../../support/runner/temp-dir";

describe("runtime.options.nodeargs in an offline preview", () => {
  const project = useTempDir();

  it("preloads modules from the program's directory, and names the options that it cannot apply", () => {
    const record = (name: string) => `require("fs").appendFileSync(__dirname + "/loaded", "${name}");`;
    writeFiles(project, { "src/a.js": record("a"), "src/b c.js": record("b"), "src/d.js": record("d") });
    const warnings: string[] = [];

    const args = `--max-old-space-size=4096 -r ./a.js --require "./b c.js" --import tsx --require=./d`;
    applyNodeArgs(args, getProgramDirectory(project, "src/index.ts"), (message) => void warnings.push(message));

    deepEqual(readFileSync(join(getProgramDirectory(project, "src"), "loaded"), "utf8"), "abd");
    match(warnings.join("\n"), /^warning: .* cannot apply --import from runtime\.options\.nodeargs in Pulumi\.yaml$/);
  });
});
