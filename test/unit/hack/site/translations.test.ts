import { deepEqual, equal, match, ok } from "assert/strict";
import { execFileSync } from "child_process";
import { japaneseReadme } from "../../../../hack/site/translated-pages";
import {
  checkTranslation,
  command,
  hashRevision,
  isCurrent,
  listTranslations,
  stampRevision,
} from "../../../../hack/site/translations";
import { extractCommands } from "../../../support/documents";
import { readProjectFile } from "../../../support/project-files";
import { runCommand } from "../../../support/run-command";

describe("the committed translations", () => {
  for (const file of listTranslations()) {
    it(`${file} is current, and matches its English page`, () => {
      deepEqual(checkTranslation(file), []);
    });
  }

  it("cover the README, the index, tutorials, operations and runbooks, and nothing else", () => {
    const parts = listTranslations().map((file) => file.split("/")[2] ?? file);

    deepEqual(
      [...new Set(parts)],
      ["README.ja.md", "README.zh-CN.md", "README.md", "operations", "runbooks", "tutorials"],
    );
    match(checkTranslation("docs/zh/reference/cli.md").join(), /delete it$/);
  });

  it("have only commands of the English README in the Japanese summary", () => {
    const english = extractCommands(readProjectFile("README.md"));
    const japanese = extractCommands(readProjectFile(japaneseReadme));

    ok(japanese.includes("npm start"));
    deepEqual(
      japanese.filter((line) => !english.includes(line)),
      [],
    );
  });
});

describe("translation revisions", () => {
  const english = "# A\n\nÄ\n";

  it("identifies a revision by its git blob ID", () => {
    const blobId = execFileSync("git", ["hash-object", "--stdin"], { input: english, encoding: "utf8" });
    equal(hashRevision(english), blobId.slice(0, 12));
  });

  it("stamps a translation with a single revision header", () => {
    const page = stampRevision("# 甲\n", "docs/a.md", english);

    equal(page, `<!-- translates docs/a.md at ${hashRevision(english)} -->\n\n# 甲\n`);
    equal(stampRevision(page, "docs/a.md", english), page);
  });

  it("treats a translation as current until the English text changes", () => {
    const page = stampRevision("# 甲\n", "docs/a.md", english);

    equal(isCurrent(page, english), true);
    equal(isCurrent(page, `${english}more\n`), false);
  });

  it("rejects --done for a page that is not a translation", async () => {
    let stderr = "";
    const exitCode = await runCommand(
      command,
      ["--done", "docs/operations/dns.md"],
      ok,
      (text) => void (stderr += text),
    );

    equal(exitCode, 2);
    equal(stderr, "translations: docs/operations/dns.md is not a translated page\n");
  });
});
