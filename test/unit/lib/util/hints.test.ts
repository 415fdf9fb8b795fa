import { deepEqual, ok } from "assert/strict";
import { existsSync, readFileSync } from "fs";
import { join } from "path";
import { subcommands } from "../../../../cli/main";
import { programDir } from "../../../../cli/project/paths";
import { slugifyHeading } from "../../../../hack/site/links";
import { formatCommand, formatDocsPath } from "../../../../lib/util/hints";
import { collectHints, unknownText } from "../../../support/cli/hints";

/** Whether the CLI has this command, with this action and these options. */
function isKnownCommand(name: string, args: string): boolean {
  const command = subcommands.map(({ create }) => create()).find((candidate) => candidate.name() === name);
  if (command === undefined) return false;

  const [ownArgs = ""] = args.split(" -- ");
  const [action = ""] = /^[a-z][a-z-]*/.exec(ownArgs) ?? [];
  const actions = command.registeredArguments[0]?.argChoices;
  if (action !== "" && actions?.includes(action) === false) return false;

  const isGroupAction = action !== "" && command.commands.length > 0;
  const parser = isGroupAction ? command.commands.find((candidate) => candidate.name() === action) : command;
  if (parser === undefined) return false;

  const options = ownArgs.match(/(?<!\S)--[a-z-]+/g) ?? [];
  return options.every((option) => parser.options.some(({ long }) => long === option));
}

function isExistingPage(page: string): boolean {
  const [path = "", anchor] = page.split("#");
  const file = join(programDir, "docs", path);
  if (!existsSync(file)) return false;
  if (anchor === undefined || anchor === unknownText) return true;

  const headings = [...readFileSync(file, "utf8").matchAll(/^#+ (.*)$/gm)];
  return headings.some(([, heading = ""]) => slugifyHeading(heading) === anchor);
}

describe("hints", () => {
  let hints: ReturnType<typeof collectHints>;

  before(() => {
    hints = collectHints();
  });

  it("name npm tasks and the docs folder in a clone", () => {
    deepEqual(
      [formatCommand("start"), formatCommand("snapshot", "restore latest"), formatDocsPath("README.md")],
      ["npm start", "npm run snapshot -- restore latest", "docs/README.md"],
    );
  });

  it("name only commands, actions and options that exist", () => {
    ok(hints.commands.length > 40);
    deepEqual(
      hints.commands.filter(({ name, args }) => !isKnownCommand(name, args)),
      [],
    );
  });

  it("name only pages and headings that exist", () => {
    ok(hints.pages.length > 100);
    deepEqual(
      hints.pages.filter(({ page }) => !isExistingPage(page)),
      [],
    );
  });

  it("are never written out for a clone only", () => {
    const files = hints.strings
      .filter(({ text }) => /npm (run|start)|(?<![\w/])docs\//.test(text))
      .map(({ file }) => file);

    deepEqual(
      [...new Set(files)],
      [
        // `npm run expected` exists only in a clone, and so do the files that it compares.
        "cli/commands/preview/format.ts",
        // These are about npm itself.
        "cli/framework/command.ts",
        "cli/main.ts",
        // Stack outputs and user data must not depend on the installation.
        "components/kubernetes/add-ons/stub-domain.ts",
        "lib/alerts/alerts.ts",
      ],
    );
  });
});
