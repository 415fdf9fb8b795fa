import { deepEqual, equal, match, ok } from "assert/strict";
import { execFileSync } from "child_process";
import { existsSync, readFileSync } from "fs";
import { dirname, join, relative } from "path";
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
import { codes, documents, rows } from "../../../support/documents";
import { runCommand } from "../../../support/run-command";

// A translation may be older than its English page. One that says that it is current has what a reader types, looks up or
// counts on as the English page has it, section by section; words are a translator's.

const read = (name: string) => readFileSync(join(programDir, name), "utf8");

const translations = [...documents, "README.ja.md"].filter((file) => findEnglishSource(file) !== undefined);
const current = translations.filter(
  (file) => existsSync(join(programDir, findEnglishSource(file) ?? "")) && !isStale(file),
);

/** The file to which a link leads, by its English name. Headings are looked at where all links are (docs.test.ts). */
function target(document: string, link: string): string {
  if (/^[a-z]+:/.test(link)) return link;
  const [path = ""] = link.replace(/\.(zh-CN|ja)\.svg$/, ".svg").split("#");
  const file = path === "" ? document : relative(".", join(dirname(document), path));
  return findEnglishSource(file) ?? file;
}

interface Section {
  readonly level: string;
  readonly blocks: readonly string[];
  readonly code: readonly string[];
  readonly links: readonly string[];
  readonly rows: readonly string[][];
  readonly figures: readonly string[];
}

/** What a document says section by section, words left out. */
function sections(document: string): Section[] {
  const blocks: string[] = [];
  // A comment is for those who write the page.
  const page = read(document).replace(/<!--.*?-->/g, "");
  const text = page.replace(/^ *```[\s\S]*?^ *```/gm, (block) => `\u0000${blocks.push(block) - 1}\u0000`);
  const parts = text.split(/^(?=#+ )/m).filter((part) => part.startsWith("#"));
  return parts.map((part) => {
    const prose = part.replace(/\u0000\d+\u0000/g, "").replace(/`[^`]+`/g, "");
    return {
      level: /^#+/.exec(part)?.[0] ?? "",
      // Comments in blocks are words.
      blocks: [...part.matchAll(/\u0000(\d+)\u0000/g)].map(([, n]) =>
        (blocks[Number(n)] ?? "").replace(/ *# .*$/gm, ""),
      ),
      code: codes(part.replace(/\s+/g, " ")).sort(),
      links: [...part.matchAll(/\]\(([^)\s]+)\)/g)].map(([, link = ""]) => target(document, link)).sort(),
      rows: rows(part).map(([first]) => codes(first)),
      figures: (prose.replace(/\]\([^)]*\)/g, "]").match(/(?<![\w.])\d+(?:[.,]\d+)*/g) ?? []).sort(),
    };
  });
}

describe("documents in other languages", () => {
  it("have an English page each: a translation goes with it", () => {
    ok(translations.length > 2);
    deepEqual(
      translations.filter((file) => !existsSync(join(programDir, findEnglishSource(file) ?? ""))),
      [],
    );
  });

  it("begin with the revision that they translate, as git knows it", () => {
    const english = "# A\n\nÄ\n";
    const name = execFileSync("git", ["hash-object", "--stdin"], { input: english, encoding: "utf8" });
    ok(name.startsWith(hashRevision(english)));
    const page = stampRevision("# 甲\n", "docs/a.md", english);
    equal(page, `<!-- translates docs/a.md at ${hashRevision(english)} -->\n\n# 甲\n`);
    deepEqual([isCurrent(page, english), isCurrent(page, `${english}more\n`)], [true, false]);
    equal(stampRevision(page, "docs/a.md", english), page);
  });

  it("say on the site that they are older, with a link to the English page", () => {
    const text = "# DNS\n\n甲\n";
    match(addStaleNotice("docs/zh/dns.md", text), /^# DNS\n\n::: warning .+\n.*\]\(\.\.\/dns\.md\).*\n:::\n\n甲\n$/);
    match(addStaleNotice("README.zh-CN.md", text), /\]\(README\.md\)/);
    const english = readFileSync(join(programDir, "docs/dns.md"), "utf8");
    const page = stampRevision(text, "docs/dns.md", english);
    equal(addStaleNotice("docs/zh/dns.md", page), page);
    equal(addStaleNotice("docs/dns.md", english), english);
  });

  it("are listed by npm run translations where they are older or missing; only what is a translation is marked", async () => {
    let out = "";
    const status = await runCommand(command, [], (text) => void (out += text), ok);
    equal(status, out === "Every translation is current\n" ? 0 : 1);
    for (const file of translations) equal(out.includes(`${file} is older`), isStale(file), file);
    let complaint = "";
    equal(await runCommand(command, ["--done=docs/dns.md"], ok, (text) => void (complaint += text)), 2);
    equal(complaint, "translations: docs/dns.md is no translated page\n");
  });

  it("in Chinese link to documents in Chinese", () => {
    const wrong = current
      .filter((file) => file !== "README.ja.md")
      .flatMap((document) =>
        [...read(document).matchAll(/\]\(([^)\s#:]+\.md)/g)]
          .map(([, link = ""]) => relative(".", join(dirname(document), link)))
          // The README begins with a link to the other language.
          .filter((file) => file !== "README.md" && existsSync(join(programDir, file.replace("docs/", "docs/zh/"))))
          .filter((file) => file.startsWith("docs/") && !file.startsWith("docs/zh/"))
          .map((file) => `${document}: ${file}`),
      );
    deepEqual(wrong, []);
  });

  for (const file of current) {
    const original = findEnglishSource(file) ?? "";
    it(`${file} has what ${original} has: headings, code, links, rows of tables, figures`, () => {
      const [wanted, found] = [sections(original), sections(file)];
      deepEqual(
        found.map(({ level }) => level),
        wanted.map(({ level }) => level),
      );
      for (const [index, section] of wanted.entries()) {
        const { figures, ...rest } = found[index] ?? section;
        const { figures: figuresWanted, ...restWanted } = section;
        deepEqual(rest, restWanted);
        // A translation may write a number as a figure where English has a word.
        const left = [...figures];
        const missing = figuresWanted.filter((figure) => {
          const at = left.indexOf(figure);
          if (at >= 0) left.splice(at, 1);
          return at < 0;
        });
        deepEqual(missing, [], `figures of section ${index}`);
      }
    });
  }
});
