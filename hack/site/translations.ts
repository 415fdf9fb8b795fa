import { Command } from "@commander-js/extra-typings";
import { createHash } from "crypto";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { defineCommand, formatExamples, UsageError } from "../../cli/framework/command";
import { programDir } from "../../cli/project/paths";
import { isUserPath } from "../user-folders";
import { compareTranslation, findLinksToEnglish, translateAnchors } from "./compare-translation";
import { isLiveLink, listRelativeLinks } from "./dead-links";
import { findChinesePage, findEnglishSource, japaneseReadme } from "./translated-pages";

// A translation starts with a comment that names the revision of its English source. It is stale once that has changed.

const revisionHeader = /^<!-- translates \S+ at (\w+) -->\n\n/;

const exists = (file: string): boolean => existsSync(join(programDir, file));
const read = (file: string): string => readFileSync(join(programDir, file), "utf8");
const readIfExists = (file: string): string | undefined => (exists(file) ? read(file) : undefined);

/** Returns the abbreviated git blob ID of a text, so that `git diff` can show what changed since. */
export function hashRevision(text: string): string {
  const hash = createHash("sha1")
    .update(`blob ${Buffer.byteLength(text)}\0`)
    .update(text);
  return hash.digest("hex").slice(0, 12);
}

/** Sets a translation's header to the revision of the given English text. */
export function stampRevision(translation: string, englishFile: string, englishText: string): string {
  const header = `<!-- translates ${englishFile} at ${hashRevision(englishText)} -->`;
  return `${header}\n\n${translation.replace(revisionHeader, "")}`;
}

export function isCurrent(translation: string, englishText: string): boolean {
  return revisionHeader.exec(translation)?.[1] === hashRevision(englishText);
}

/** Lists the translations that must exist, and any others that do. */
export function listTranslations(): string[] {
  const docs = readdirSync(join(programDir, "docs"), { recursive: true, encoding: "utf8" })
    .map((name) => `docs/${name}`)
    .filter((name) => name.endsWith(".md") && !isUserPath(name));

  const required = ["README.md", ...docs].flatMap((file) => findChinesePage(file) ?? []);
  const existing = docs.filter((file) => findEnglishSource(file) !== undefined);
  return [...new Set([japaneseReadme, ...required, ...existing])].sort();
}

/** Returns one line for each thing that is wrong with a translation. */
export function checkTranslation(file: string): string[] {
  const englishFile = findEnglishSource(file) ?? "";
  const isRequired = findChinesePage(englishFile) !== undefined && exists(englishFile);
  if (!isRequired) return [`${file} translates no page that hack/site/translated-pages.ts lists: delete it`];
  if (!exists(file)) return [`${file} is missing: translate ${englishFile}`];

  const english = { file: englishFile, text: read(englishFile) };
  const translation = { file, text: read(file) };
  if (!isCurrent(translation.text, english.text)) {
    const revision = revisionHeader.exec(translation.text)?.[1] ?? "?";
    return [`${file} is older than ${englishFile}: git diff ${revision} HEAD:${englishFile}`];
  }

  const deadLinks = listRelativeLinks(translation.text)
    .filter((link) => !isLiveLink(join(programDir, file), link))
    .map((link) => `${file}: links to ${link}, which does not exist`);
  if (file === japaneseReadme) return deadLinks;

  const wrongLinks = findLinksToEnglish(translation).map((target) => `links to ${target} instead of its translation`);
  const differences = [...compareTranslation(english, translation), ...wrongLinks];
  return [...deadLinks, ...differences.map((problem) => `${file}: ${problem}`)];
}

function markAsCurrent(file: string): void {
  const englishFile = findEnglishSource(file);
  if (englishFile === undefined || !exists(file)) throw new UsageError(`${file} is not a translated page`);

  writeFileSync(join(programDir, file), stampRevision(read(file), englishFile, read(englishFile)));
}

function fixAnchors(file: string): void {
  const text = read(file);
  const fixed = translateAnchors({ file, text }, readIfExists);
  if (fixed !== text) writeFileSync(join(programDir, file), fixed);
}

const description = `Check the translations. List those that are missing or stale, or that differ from the English page in \
their headings, code, links, table rows or numbers. The release pipeline runs this.`;

const examples = formatExamples(
  ["npm run translations", "npm run translations -- --done --fix-anchors README.zh-CN.md"],
  "Exit code: 0 if they are current, 1 if not, 2 on a usage error.",
);

export const command = defineCommand(
  () =>
    new Command("translations")
      .description(description)
      .argument("[pages...]", "the translations to check (default: all)")
      .option("--done", "first mark the named pages as up to date")
      .option("--fix-anchors", "first replace English anchors in links to translated pages")
      .addHelpText("after", examples),

  ({ args: [named], options, write }) => {
    if (options.done && named.length === 0) throw new UsageError("--done needs the pages that you have updated");
    const files = named.length > 0 ? named : listTranslations();

    if (options.done) files.forEach(markAsCurrent);
    if (options.fixAnchors) files.filter(exists).forEach(fixAnchors);

    const problems = files.flatMap(checkTranslation);
    write(problems.length === 0 ? "Every translation is current\n" : `${problems.join("\n")}\n`);
    return Promise.resolve(problems.length === 0 ? 0 : 1);
  },
);
