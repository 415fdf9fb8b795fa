import { Command } from "@commander-js/extra-typings";
import { mkdirSync, rmSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { embeddedFilesDir, extractFiles } from "../../cli/commands/preview/embedded-files";
import {
  baseEnvironments,
  formatGoldenFile,
  getGoldenFilePath,
  renameStackInUrns,
} from "../../cli/commands/preview/golden-files";
import { createLineDiff } from "../../cli/commands/preview/line-diff";
import { defineCommand } from "../../cli/framework/command";
import { environments, runFixture } from "../../cli/offline/fixtures";
import { programDir } from "../../cli/project/paths";
import { commentsDir } from "../../test/support/engine/pull-requests";
import { ToolMissingError } from "../tools/find";
import { cliReferenceFile, generateCliReference } from "./cli-reference";
import { generateComments } from "./comments";
import { generateHostReadme, generateScriptPaths, hostReadmeFile, scriptPathsFile } from "./scripts";
import { generateInitStackFile, initStack, initStackFile, runInitStack } from "./init-stack";
import {
  generateArgTypes,
  generateSettingsDoc,
  generateStackFileSchema,
  schemaFile,
  tablesFile,
  typesFile,
} from "./settings-codegen";
import { generateTestCoverage, testCoverageFile } from "./test-coverage";
import { generateUpdateSteps, updateStepsFile } from "./update-steps";

const description = `Regenerate the resource snapshots in test/expected/, ${initStackFile}, \
${cliReferenceFile}, the steps in \
${updateStepsFile}, the tiers in ${testCoverageFile}, ${scriptPathsFile} and ${hostReadmeFile}, and the \
files that derive from the settings schema: ${tablesFile}, ${schemaFile} and ${typesFile}. Last, it previews ten pull requests with the Pulumi CLI, and records their comments in ${commentsDir}/.

Commit them with the change that causes the difference, so that reviewers see its effect.`;

export const command = defineCommand(
  () => new Command("expected").description(description),

  async ({ write }) => {
    const save = (file: string, text: string) => {
      writeFileSync(join(programDir, file), text);
      write(`${file}: ${text.split("\n").length} lines\n`);
    };

    save(cliReferenceFile, await generateCliReference());
    save(updateStepsFile, await generateUpdateSteps());
    save(testCoverageFile, await generateTestCoverage());
    save(scriptPathsFile, await generateScriptPaths());
    save(hostReadmeFile, await generateHostReadme());
    save(tablesFile, await generateSettingsDoc());
    save(schemaFile, await generateStackFileSchema());
    save(typesFile, await generateArgTypes());

    save(initStackFile, await generateInitStackFile());

    const files = new Map<string, string>();
    const snapshots = new Map<string, string>();
    for (const stack of [initStack, ...environments]) {
      const run = stack === initStack ? await runInitStack() : await runFixture(stack);
      snapshots.set(stack, extractFiles(stack, formatGoldenFile(run), files));
    }

    replaceEmbeddedFiles(files);
    write(`${embeddedFilesDir}: ${files.size} files\n`);

    for (const [stack, snapshot] of snapshots) {
      // A stack that closely resembles another one is stored as a diff against it.
      const base = baseEnvironments[stack];
      const text = base
        ? createLineDiff(renameStackInUrns(snapshots.get(base) ?? "", base, stack), snapshot)
        : snapshot;
      save(getGoldenFilePath(stack), text);
    }

    try {
      mkdirSync(join(programDir, commentsDir), { recursive: true });
      for (const [file, text] of await generateComments()) save(file, text);
    } catch (error) {
      if (!(error instanceof ToolMissingError)) throw error;
      write(`${commentsDir}: not regenerated: ${error.message}\n`);
    }
    return 0;
  },
);

function replaceEmbeddedFiles(files: ReadonlyMap<string, string>): void {
  const directory = join(programDir, embeddedFilesDir);
  rmSync(directory, { recursive: true, force: true });

  for (const [path, text] of files) {
    const file = join(directory, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  }
}
