import { deepEqual, equal, match, ok } from "assert/strict";
import { execFileSync } from "child_process";
import {
  checkTranslation,
  command,
  hashRevision,
  isCurrent,
  listTranslations,
  stampRevision,
} from "../../../../hack/site/translations";
import { findChinesePage } from "../../../../hack/site/translated-pages";
import { runCommand } from "../../../support/cli/run-command";

// Whether the committed translations are current is checked for a release, by `npm run translations`.
describe("checking translations", () => {
  it("requires them for the README, the index, tutorials, operations, runbooks and part of the reference", () => {
    const parts = listTranslations().map((file) => file.split("/")[2] ?? file);

    deepEqual(
      [...new Set(parts)],
      ["README.ja.md", "README.zh-CN.md", "README.md", "operations", "reference", "runbooks", "tutorials"],
    );
  });

  it("requires the reference pages for Spring and other clients", () => {
    deepEqual(
      ["spring", "clients", "controller"].map((name) => findChinesePage(`docs/reference/${name}.md`)),
      ["docs/zh/reference/spring.md", "docs/zh/reference/clients.md", undefined],
    );
  });

  it("rejects the translation of another reference page, or of a page that was removed", () => {
    match(checkTranslation("docs/zh/reference/cli.md").join(), /delete it$/);
    match(checkTranslation("docs/zh/operations/removed.md").join(), /delete it$/);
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
