import { equal, match } from "assert/strict";
import { generateTestCoverage, testCoverageFile } from "../../../../hack/generate/test-coverage";
import { readProjectFile } from "../../../support/project/project-files";

describe("the manual's table of test coverage", () => {
  it("names the tier of each test file as the plan does", async () => {
    const page = readProjectFile(testCoverageFile);

    equal(page, await generateTestCoverage(), "run `npm run expected`");
    const table = page.split("\n\n").find((block) => block.includes("| Runs in")) ?? "";
    for (const row of table.split("\n").slice(2)) match(row, /\| (CI|Release): `[^|]+\|$/);
  });
});
