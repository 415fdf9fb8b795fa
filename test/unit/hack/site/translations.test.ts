import { deepEqual, equal, match, notEqual, ok } from "assert/strict";
import { execFileSync } from "child_process";
import { existsSync } from "fs";
import { join, posix } from "path";
import { isDeepStrictEqual } from "util";
import { programDir } from "../../../../cli/project/paths";
import {
  addStaleNotice,
  command,
  findEnglishSource,
  hashRevision,
  isCurrent,
  isStale,
  stampRevision,
} from "../../../../hack/site/translations";
import { documents, extractCodeSpans, parseTableRows } from "../../../support/documents";
import { readProjectFile } from "../../../support/project-files";
import { runCommand } from "../../../support/run-command";

// A translation may be stale. One that is marked as current must match its English page, section by section, in
// everything that a reader types, looks up or relies on. The prose is up to the translator.

interface Page {
  readonly file: string;
  readonly text: string;
}

/** The language-independent content of a section. */
interface Section {
  readonly headingLevel: number;
  readonly codeBlocks: readonly string[];
  readonly inlineCode: readonly string[];
  readonly links: readonly string[];
  /** The inline code in the first cell of each row, such as the name of a setting. */
  readonly tableRows: readonly string[][];
  readonly numbers: readonly string[];
}

const exists = (file: string) => existsSync(join(programDir, file));
const readPage = (file: string): Page => ({ file, text: readProjectFile(file) });

/** Returns the English file that a link refers to. Anchors are dropped; the link test of the docs checks them. */
function normalizeLink(file: string, link: string): string {
  if (/^[a-z]+:/.test(link)) return link;

  const [path = ""] = link.replace(/\.(zh-CN|ja)\.svg$/, ".svg").split("#");
  const target = path === "" ? file : posix.join(posix.dirname(file), path).replace(/\/$/, "");
  return findEnglishSource(target) ?? target;
}

function parseSections({ file, text }: Page): Section[] {
  // HTML comments are notes for authors. Code blocks become placeholders, so that a # in one is not read as a heading.
  const blocks: string[] = [];
  const sections = text
    .replace(/<!--.*?-->/g, "")
    .replace(/^ *```[\s\S]*?^ *```/gm, (block) => `{{block ${blocks.push(block) - 1}}}`)
    .split(/^(?=#+ )/m)
    .filter((section) => section.startsWith("#"));

  return sections.map((section) => {
    const placeholder = /\{\{block (\d+)\}\}/g;
    const codeBlocks = [...section.matchAll(placeholder)].map(([, index]) => blocks[Number(index)] ?? "");
    const prose = section
      .replace(placeholder, "")
      .replace(/`[^`]+`/g, "")
      .replace(/\]\([^)]*\)/g, "]");

    return {
      headingLevel: section.indexOf(" "),
      // Comments in code blocks are translated.
      codeBlocks: codeBlocks.map((block) => block.replace(/ *# .*$/gm, "")),
      inlineCode: extractCodeSpans(section.replace(/\s+/g, " ")).sort(),
      links: [...section.matchAll(/\]\(([^)\s]+)\)/g)].map(([, link = ""]) => normalizeLink(file, link)).sort(),
      tableRows: parseTableRows(section).map(([firstCell]) => extractCodeSpans(firstCell)),
      numbers: prose.match(/(?<![\w.])\d+(?:[.,]\d+)*/g) ?? [],
    };
  });
}

/** Returns the items of `expected` that `actual` lacks. A repeated item must occur as often in `actual`. */
function listMissing(expected: readonly string[], actual: readonly string[]): string[] {
  const missing = [...expected];
  for (const item of actual) {
    if (missing.includes(item)) missing.splice(missing.indexOf(item), 1);
  }
  return missing;
}

/** Returns one line for each difference between a translation and its English page. */
function compareTranslation(english: Page, translation: Page): string[] {
  const expectedSections = parseSections(english);
  const actualSections = parseSections(translation);
  const formatDifference = (subject: string, expected: unknown, actual: unknown) =>
    `${subject}: expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual)}`;

  const expectedLevels = expectedSections.map(({ headingLevel }) => headingLevel);
  const actualLevels = actualSections.map(({ headingLevel }) => headingLevel);
  if (!isDeepStrictEqual(expectedLevels, actualLevels)) {
    return [formatDifference("heading levels", expectedLevels, actualLevels)];
  }

  return expectedSections.flatMap((expected, i) => {
    const actual = actualSections[i];
    ok(actual);

    const differences = (["codeBlocks", "inlineCode", "links", "tableRows"] as const)
      .filter((field) => !isDeepStrictEqual(expected[field], actual[field]))
      .map((field) => formatDifference(`section ${i + 1} ${field}`, expected[field], actual[field]));

    // Additional numbers are allowed: a translation may use a digit where English spells the number out.
    const missingNumbers = listMissing(expected.numbers, actual.numbers);
    if (missingNumbers.length > 0) differences.push(`section ${i + 1} numbers: missing ${missingNumbers.join(", ")}`);
    return differences;
  });
}

/** Returns the English docs pages that a page links to although they have a Chinese translation. */
function findLinksToEnglish({ file, text }: Page, fileExists: (file: string) => boolean): string[] {
  return [...text.matchAll(/\]\(([^)\s#:]+\.md)/g)]
    .map(([, link = ""]) => posix.join(posix.dirname(file), link))
    .filter((target) => target.startsWith("docs/") && !target.startsWith("docs/zh/"))
    .filter((target) => fileExists(target.replace("docs/", "docs/zh/")));
}

describe("comparing a translation with its English page", () => {
  const english: Page = {
    file: "docs/backups.md",
    text: `# Backups

Three servers keep 28 snapshots for 28 days. Set \`backups.bucket\`, then see [Restore](restore.md#steps).

![Overview](pictures/backups.svg)

## Take a snapshot

\`\`\`sh
# Run this on the leader
consul snapshot save backup.snap
consul snapshot inspect backup.snap # prints the index
\`\`\`

| Setting | Meaning |
| --- | --- |
| \`backups.keep\` | Snapshots to keep |
| \`backups.prefix\` | Path in the bucket |

See the [Consul docs](https://example.com/snapshot).
`,
  };

  const translation: Page = {
    file: "docs/zh/backups.md",
    text: `<!-- translates docs/backups.md at 0123456789ab -->

# 备份

3 台服务器保留 28 个快照，为期 28 天。设置 \`backups.bucket\`，然后参阅[恢复](restore.md#步骤)。

![概览](../pictures/backups.zh-CN.svg)

## 创建快照

<!-- 与 \`backups.everyHours\` 无关 -->

\`\`\`sh
# 在 leader 上运行
consul snapshot save backup.snap
consul snapshot inspect backup.snap # 打印索引
\`\`\`

| 设置 | 含义 |
| --- | --- |
| \`backups.keep\` | 保留的快照数 |
| \`backups.prefix\` | 存储桶中的路径 |

参阅 [Consul 文档](https://example.com/snapshot)。
`,
  };

  function editTranslation(search: string | RegExp, replacement: string): Page {
    const text = translation.text.replace(search, replacement);
    notEqual(text, translation.text, `the fixture does not contain ${String(search)}`);
    return { ...translation, text };
  }

  it("accepts translated prose, comments, anchors and pictures, and digits for spelled-out numbers", () => {
    deepEqual(compareTranslation(english, translation), []);
  });

  const cases: readonly (readonly [name: string, search: string | RegExp, replacement: string, subjects: string[]])[] =
    [
      ["drops a command", "consul snapshot save backup.snap\n", "", ["section 2 codeBlocks"]],
      ["changes a command", "snapshot save", "snapshot restore", ["section 2 codeBlocks"]],
      ["drops a code block", /```sh[^`]+```/, "", ["section 2 codeBlocks"]],
      ["drops a link", "[恢复](restore.md#步骤)", "恢复", ["section 1 links"]],
      ["links to another page", "restore.md", "repair.md", ["section 1 links"]],
      ["changes an external link", "example.com/snapshot", "example.com/other", ["section 2 links"]],
      ["drops a setting from a sentence", "`backups.bucket`", "存储桶", ["section 1 inlineCode"]],
      ["drops a setting from a table", /\| `backups\.keep`.*\n/, "", ["section 2 inlineCode", "section 2 tableRows"]],
      ["reorders table rows", /(\| `backups\.keep`.*\n)(.*\n)/, "$2$1", ["section 2 tableRows"]],
      ["changes one occurrence of a repeated number", "28 天", "30 天", ["section 1 numbers"]],
      ["drops a heading", "## 创建快照", "", ["heading levels"]],
      ["changes a heading level", "## 创建快照", "### 创建快照", ["heading levels"]],
    ];

  for (const [name, search, replacement, subjects] of cases) {
    it(`rejects a translation that ${name}`, () => {
      const differences = compareTranslation(english, editTranslation(search, replacement));

      deepEqual(
        differences.map((line) => line.split(":")[0]),
        subjects,
      );
    });
  }

  it("rejects a link to an English page only if that page has a Chinese translation", () => {
    const page = editTranslation("(restore.md", "(../restore.md");

    deepEqual(
      findLinksToEnglish(page, (file) => file === "docs/zh/restore.md"),
      ["docs/restore.md"],
    );
    deepEqual(
      findLinksToEnglish(page, () => false),
      [],
    );
    deepEqual(
      findLinksToEnglish(translation, () => true),
      [],
    );
  });
});

describe("the committed translations", () => {
  const translations = [...documents, "README.ja.md"].flatMap((file) => {
    const englishFile = findEnglishSource(file);
    return englishFile === undefined ? [] : [{ file, englishFile }];
  });
  const currentTranslations = translations.filter(({ file }) => !isStale(file));

  it("each have an English page", () => {
    ok(translations.length > 2);
    deepEqual(
      translations.filter(({ englishFile }) => !exists(englishFile)),
      [],
    );
  });

  it("link to Chinese pages if they are current and in Chinese", () => {
    const wrongLinks = currentTranslations
      .filter(({ file }) => file !== "README.ja.md")
      .flatMap(({ file }) => findLinksToEnglish(readPage(file), exists).map((target) => `${file}: ${target}`));

    deepEqual(wrongLinks, []);
  });

  it("are listed by `npm run translations` if they are stale", async () => {
    let stdout = "";
    const exitCode = await runCommand(command, [], (text) => void (stdout += text), ok);

    equal(exitCode, stdout === "Every translation is current\n" ? 0 : 1);
    for (const { file } of translations) equal(stdout.includes(`${file} is older`), isStale(file), file);
  });

  for (const { file, englishFile } of currentTranslations) {
    it(`${file} has the headings, code, links, table rows and numbers of ${englishFile}`, () => {
      deepEqual(compareTranslation(readPage(englishFile), readPage(file)), []);
    });
  }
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

  it("adds a notice with a link to the English page to a stale translation", () => {
    const page = "# DNS\n\n甲\n";

    match(addStaleNotice("docs/zh/dns.md", page), /^# DNS\n\n::: warning .+\n.*\]\(\.\.\/dns\.md\).*\n:::\n\n甲\n$/);
    match(addStaleNotice("README.zh-CN.md", page), /\]\(README\.md\)/);
  });

  it("adds no notice to a current translation or an English page", () => {
    const englishPage = readProjectFile("docs/dns.md");
    const page = stampRevision("# DNS\n\n甲\n", "docs/dns.md", englishPage);

    equal(addStaleNotice("docs/zh/dns.md", page), page);
    equal(addStaleNotice("docs/dns.md", englishPage), englishPage);
  });

  it("rejects --done for a page that is not a translation", async () => {
    let stderr = "";
    const exitCode = await runCommand(command, ["--done=docs/dns.md"], ok, (text) => void (stderr += text));

    equal(exitCode, 2);
    equal(stderr, "translations: docs/dns.md is not a translated page\n");
  });
});
