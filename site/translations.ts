import { createHash } from "crypto";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "fs";
import { join, posix } from "path";
import { defineTask, Misuse } from "../local/command";
import { programDir } from "../local/program";
import { words } from "./words";
import { isUserPath } from "../local/user-folders";

// A translated page begins with the revision of the English page that it translates. A commit may change an English page
// alone: its translations are older than it then, the site says so, and the next release waits for them.

const read = (file: string) => readFileSync(join(programDir, file), "utf8");

/** The English page of a translated one; undefined for every other file. */
export function englishOf(file: string): string | undefined {
  if (/^README\.[\w-]+\.md$/.test(file)) return "README.md";
  return /^docs\/zh\/.+\.md$/.test(file) ? file.replace("docs/zh/", "docs/") : undefined;
}

/** The translations that an English page is to have. */
const translationsOf = (english: string): string[] =>
  english === "README.md" ? ["README.zh-CN.md", "README.ja.md"] : [english.replace("docs/", "docs/zh/")];

/** A text's revision as `git diff` takes it: the beginning of its blob's name. */
export function revisionOf(text: string): string {
  const hash = createHash("sha1")
    .update(`blob ${Buffer.byteLength(text)}\0`)
    .update(text);
  return hash.digest("hex").slice(0, 12);
}

const mark = /^<!-- translates \S+ at (\w+) -->\n\n/;

/** A translated page with the revision of its English page as it is now. */
export const marked = (text: string, english: string, of: string): string =>
  `<!-- translates ${english} at ${revisionOf(of)} -->\n\n${text.replace(mark, "")}`;

/** Whether a translated page translates its English page as that is now. */
export const isCurrent = (text: string, of: string): boolean => mark.exec(text)?.[1] === revisionOf(of);

/** Whether a file is a translated page that is older than its English page, or has none any more. */
export function isOlder(file: string): boolean {
  const english = englishOf(file);
  return english !== undefined && !(existsSync(join(programDir, english)) && isCurrent(read(file), read(english)));
}

/** A translated page as the site shows it: one that is older than the English page says so. */
export function withNote(file: string, text: string): string {
  const english = englishOf(file);
  if (english === undefined || isCurrent(text, read(english))) return text;
  const link = posix.relative(posix.dirname(file), english);
  return text.replace(mark, "").replace(/^# .*\n/, (title) => `${title}\n${words.zh.older(link)}\n`);
}

/** Every English page that has translations. */
function englishPages(): string[] {
  const inDocs = readdirSync(join(programDir, "docs"), { recursive: true, encoding: "utf8" })
    .map((name) => `docs/${name}`)
    .filter((name) => name.endsWith(".md") && !isUserPath(name) && englishOf(name) === undefined);
  return ["README.md", ...inDocs.sort()];
}

/** What is left to translate, a line for each page. */
export function leftToTranslate(): string[] {
  return englishPages().flatMap((english) =>
    translationsOf(english).flatMap((file) => {
      if (!existsSync(join(programDir, file))) return [`${file} is missing: translate ${english}`];
      const revision = mark.exec(read(file))?.[1];
      return isOlder(file) ? [`${file} is older than ${english}: git diff ${revision ?? "?"} HEAD:${english}`] : [];
    }),
  );
}

export const task = defineTask({
  name: "translations",
  about: "lists the translated pages that are older than their English page",
  after: `Each line ends with the command that shows what has changed. The exit status is 1 where a page is listed.
A release waits for translations, a commit does not.`,
  flags: {
    done: {
      type: "string",
      value: "PAGE[,…]",
      default: "",
      about: "notes that these pages translate the present English page",
    },
  },
  run: ({ flags: { done }, write }) => {
    for (const file of done.split(",").filter((name) => name !== "")) {
      const english = englishOf(file);
      if (english === undefined || !existsSync(join(programDir, file))) {
        throw new Misuse(`${file} is no translated page`);
      }
      writeFileSync(join(programDir, file), marked(read(file), english, read(english)));
    }
    const left = leftToTranslate();
    write(left.length === 0 ? "Every translation is current\n" : `${left.join("\n")}\n`);
    return Promise.resolve(left.length === 0 ? 0 : 1);
  },
});
