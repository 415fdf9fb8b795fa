import { Command } from "@commander-js/extra-typings";
import { writeFileSync } from "fs";
import { join } from "path";
import { defineCommand } from "../cli/framework/command";
import { schemaFile, schemaText, tablesFile, tablesText, typesFile, typesText } from "./expected-settings";
import { expectedFile, expectedText, like, renamed } from "./expected-text";
import { environments, runFixture } from "./fixtures";
import { programDir } from "./project-dir";
import { differenceOf } from "./text-difference";

const description = `Regenerate the resource snapshots in test/expected/ and the files that derive from the settings \
schema: ${tablesFile}, ${schemaFile} and ${typesFile}.

Commit them with the change that causes the difference, so that reviewers see its effect.`;

export const command = defineCommand(
  () => new Command("expected").description(description),

  async ({ write }) => {
    const save = (file: string, text: string) => {
      writeFileSync(join(programDir, file), text);
      write(`${file}: ${text.split("\n").length} lines\n`);
    };

    save(tablesFile, await tablesText());
    save(schemaFile, await schemaText());
    save(typesFile, await typesText());

    const snapshots = new Map<string, string>();
    for (const stack of environments) snapshots.set(stack, expectedText(await runFixture(stack)));

    for (const [stack, snapshot] of snapshots) {
      // A stack that closely resembles another one is stored as a diff against it.
      const base = like[stack];
      const text = base ? differenceOf(renamed(snapshots.get(base) ?? "", base, stack), snapshot) : snapshot;
      save(expectedFile(stack), text);
    }
    return 0;
  },
);
