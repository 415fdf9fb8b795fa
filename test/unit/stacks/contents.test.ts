import { equal } from "assert/strict";
import { join } from "path";
import { findContentsRoot } from "../../../stacks/contents";
import { writeFiles } from "../../support/project/files";
import { createTempDir } from "../../support/runner/temp-dir";

describe("the contents folders of a project whose `main` is in a subdirectory", () => {
  it("are relative to Pulumi.yaml, unless they are beside the program", () => {
    const project = createTempDir();
    const program = join(project, "src");
    writeFiles(project, { "data/kv/a": "", "src/earlier/kv/a": "" });

    equal(findContentsRoot({ contents: "data" }, program, project), project);
    equal(findContentsRoot({ contents: "earlier" }, program, project), program);
  });
});
