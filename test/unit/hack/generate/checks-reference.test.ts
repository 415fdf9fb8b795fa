import { equal } from "assert/strict";
import { checksReferenceFile, generateChecksReference } from "../../../../hack/generate/checks-reference";
import { readProjectFile } from "../../../support/project/project-files";

describe("the reference of checks", () => {
  it("lists every check of doctor and every hop of verify", async () => {
    equal(readProjectFile(checksReferenceFile), await generateChecksReference(), "run `npm run expected`");
  });
});
