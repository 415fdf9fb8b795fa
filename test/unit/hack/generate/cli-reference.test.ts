import { equal, ok } from "assert/strict";
import { subcommands } from "../../../../cli/main";
import { cliReferenceFile, generateCliReference } from "../../../../hack/generate/cli-reference";
import { extractSection } from "../../../support/docs/documents";
import { readProjectFile } from "../../../support/project/project-files";

describe("the CLI reference", () => {
  it("is current", async () => {
    equal(readProjectFile(cliReferenceFile), await generateCliReference(), "run `npm run expected`");
  });

  it("has the options and examples of every command", async () => {
    const reference = await generateCliReference();
    const common = extractSection(reference, "## Common options");

    for (const command of subcommands.map(({ create }) => create())) {
      const section = extractSection(reference, `## ${command.name()}`).replace("(the common options)", common);
      const options = [command, ...command.commands].flatMap((each) => each.createHelp().visibleOptions(each));

      for (const text of [
        `Usage: consul-alicloud ${command.name()}`,
        "Examples:",
        ...options.map(({ flags }) => flags),
      ]) {
        ok(section.includes(text), `${command.name()}: ${text}`);
      }
    }
  });
});
