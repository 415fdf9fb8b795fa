import { equal } from "assert/strict";
import { spawnSync } from "child_process";
import { programDir } from "../../cli/project/paths";

describe("the library, if require() cannot load an ES module, as in Jest", () => {
  it("loads, and reads a contents folder", () => {
    const script = `require("./stacks/component");
      console.log(require("./lib/contents/folder/read").readFolder("examples/contents").errors)`;
    const args = ["--no-experimental-require-module", "--require", "./lib/typescript-loader.js", "--eval", script];

    const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: programDir, encoding: "utf8" });
    equal(stdout, "[]\n", stderr);
  });
});
