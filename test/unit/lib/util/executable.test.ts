import { equal } from "assert/strict";
import { mkdirSync, writeFileSync } from "fs";
import { delimiter, join } from "path";
import { findOnPath } from "../../../../lib/util/executable";
import { useTempDir } from "../../../support/runner/temp-dir";

describe("findOnPath", () => {
  const root = useTempDir();

  it("skips a directory with the program's name, and a file that is not executable", () => {
    const directories = ["directory", "text", "program"].map((name) => join(root, name));
    for (const directory of directories) mkdirSync(directory);
    mkdirSync(join(root, "directory/consul"));
    writeFileSync(join(root, "text/consul"), "", { mode: 0o644 });
    writeFileSync(join(root, "program/consul"), "", { mode: 0o755 });

    equal(findOnPath("consul", directories.join(delimiter)), join(root, "program/consul"));
    equal(findOnPath("nomad", directories.join(delimiter)), undefined);
  });
});
