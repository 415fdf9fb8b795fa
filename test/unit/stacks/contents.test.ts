import { equal } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { findContentsRoot } from "../../../stacks/contents";
import { writeFiles } from "../../support/project/files";

describe("the contents folders of a project whose `main` is in a subdirectory", () => {
  it("are relative to Pulumi.yaml, unless they are beside the program", () => {
    const project = mkdtempSync(join(tmpdir(), "contents-root-"));
    const program = join(project, "src");
    writeFiles(project, { "data/kv/a": "", "src/earlier/kv/a": "" });

    try {
      equal(findContentsRoot({ contents: "data" }, program, project), project);
      equal(findContentsRoot({ contents: "earlier" }, program, project), program);
    } finally {
      rmSync(project, { recursive: true });
    }
  });
});
