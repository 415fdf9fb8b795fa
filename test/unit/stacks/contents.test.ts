import { doesNotThrow, throws } from "assert/strict";
import { join } from "path";
import { checkNoFolderBesideProgram } from "../../../stacks/contents";
import { writeFiles } from "../../support/project/files";
import { createTempDir } from "../../support/runner/temp-dir";

describe("the contents folders of a project whose `main` is in a subdirectory", () => {
  it("must not be beside the program, also if Pulumi.yaml has one with that name", () => {
    const project = createTempDir();
    const program = join(project, "src");
    writeFiles(project, { "data/kv/a": "", "src/beside/kv/a": "", "both/.gitkeep": "", "src/both/kv/a": "" });

    doesNotThrow(() => checkNoFolderBesideProgram({ contents: "data" }, program, project));
    doesNotThrow(() => checkNoFolderBesideProgram({ contents: "data" }, project, project));
    for (const contents of ["beside", "both"]) {
      throws(
        () => checkNoFolderBesideProgram({ contents }, program, project),
        /exists beside the program\. Move it to/,
      );
    }
  });
});
