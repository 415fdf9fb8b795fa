import { equal, match, notEqual } from "assert/strict";
import { spawnSync } from "child_process";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { renderGithubFiles } from "../../cli/commands/init/pipelines/github";
import { programDir } from "../../cli/project/paths";
import { plainProject } from "../support/cli/pipelines";
import { findToolOrSkip } from "../support/runner/tools";
import { createTempDir } from "../support/runner/temp-dir";

/** actionlint checks the workflow syntax, expression contexts, and the inputs of each action. */
describe("actionlint on the GitHub Actions workflows", function () {
  this.timeout("10m");
  const directory = join(programDir, ".github/workflows");
  let actionlint: string;
  /** Disables shellcheck and pyflakes, so that the result does not depend on whether they are installed. */
  const lint = (file: string, text: string) =>
    spawnSync(actionlint, ["-no-color", "-shellcheck=", "-pyflakes=", "-stdin-filename", join(directory, file), "-"], {
      cwd: programDir,
      input: text,
      encoding: "utf8",
    });

  before(async function () {
    actionlint = await findToolOrSkip(this, "actionlint");
  });

  for (const file of readdirSync(directory)) {
    it(`finds no problem in ${file}`, () => {
      const { status, stdout, stderr } = lint(file, readFileSync(join(directory, file), "utf8"));
      equal(stdout + stderr, "");
      equal(status, 0);
    });
  }

  for (const offlinePreview of [false, true]) {
    it(`finds no problem in the workflows that init writes, with ${offlinePreview ? "an offline" : "a live"} preview`, () => {
      const repository = createTempDir();
      const files = renderGithubFiles({
        ...plainProject,
        stacks: ["1e3", "no", "acme/prod.sh"],
        directory: "infra/con sul",
        offlinePreview,
      });
      for (const folder of [".git", ".github/workflows"]) mkdirSync(join(repository, folder), { recursive: true });
      for (const [path, text] of Object.entries(files)) writeFileSync(join(repository, path), text);

      const { status, stdout } = spawnSync(actionlint, ["-shellcheck=", "-pyflakes="], {
        cwd: repository,
        encoding: "utf8",
      });
      equal(status, 0, stdout);
    });
  }

  const mutations: [defect: string, file: string, from: string, to: string, expectedError: RegExp][] = [
    ["a dependency on an unknown job", "deploy.yml", "needs: dev", "needs: devel", /job "staging" needs job "devel"/],
    ["a missing input", "deploy.yml", "stack: prod\n", "stak: prod\n", /input "stack" is required/],
    [
      "an undefined context property",
      "preview.yml",
      "matrix.stack }}",
      "matrix.stak }}",
      /property "stak" is not defined/,
    ],
    [
      "an unknown key",
      "deploy-stack.yml",
      "timeout-minutes: 180",
      "timeout-minute: 180",
      /unexpected key "timeout-minute"/,
    ],
  ];
  for (const [defect, file, from, to, expectedError] of mutations) {
    it(`detects ${defect}`, () => {
      const text = readFileSync(join(directory, file), "utf8");
      const mutated = text.replace(from, to);
      notEqual(mutated, text);
      match(lint(file, mutated).stdout, expectedError);
    });
  }
});
