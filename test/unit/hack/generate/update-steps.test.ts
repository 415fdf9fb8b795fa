import { equal, ok } from "assert/strict";
import { generateUpdateSteps, updateStepsFile } from "../../../../hack/generate/update-steps";
import { steps } from "../../../../lib/update/steps";
import { readProjectFile } from "../../../support/project/project-files";

describe("the manual's table of update steps", () => {
  it("is current and complete", async () => {
    const page = readProjectFile(updateStepsFile);

    equal(page, await generateUpdateSteps(), "run `npm run expected`");
    for (const { title } of Object.values(steps)) ok(page.includes(title), title);
  });
});
