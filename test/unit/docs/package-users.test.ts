// Steps of the manual that did harm, or did not work, for a team with the package and with application stacks.

import { deepEqual, equal, match, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { listDocumentedCommands } from "../../support/docs/documents";
import { readProjectFile as read } from "../../support/project/project-files";
import { useTempDir } from "../../support/runner/temp-dir";

describe("the manual, for users of the package", () => {
  const directory = useTempDir();
  it("has no command that reads this project's files from a clone", () => {
    const commands = listDocumentedCommands();
    const readsClone = /^git grep|\s(\.\/)?(examples|docs|lib|monitoring|templates)\//;

    ok(commands.length > 100);
    deepEqual(
      commands.filter(({ document, command }) => !/contributing|^hack/.test(document) && readsClone.test(command)),
      [],
    );
  });

  it("gives an application's stack the reader without dependencies first", () => {
    equal(/consul-alicloud[-/]outputs/.exec(read("docs/reference/outputs.md"))?.[0], "consul-alicloud-outputs");
  });

  it("points application stacks to the new stack after a split", () => {
    match(read("docs/operations/two-stacks.md").split("## Split a stack")[1] ?? "", /`StackReference` must name/);
  });

  it("keeps a VM's token, and fails, if `secret` fails", () => {
    const blocks = read("docs/operations/vm-agents.md").match(/(?<=```sh\n)[^`]*\| *\n? *ssh [^`]*/g) ?? [];
    const tokenFile = join(directory, "billing.env");
    writeFileSync(tokenFile, "deployed");

    const results = blocks.map((block) => {
      const script = block.replaceAll(/\/(etc|run)\//g, `${directory}/`);
      return spawnSync("sh", ["-c", `npx() { return 2; }; ssh() { sh -c "$2"; }; ${script}`]).status;
    });

    deepEqual({ results, token: readFileSync(tokenFile, "utf8") }, { results: [1, 2], token: "deployed" });
  });
});
