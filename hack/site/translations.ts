import { Command } from "@commander-js/extra-typings";
import { createHash } from "crypto";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "fs";
import { join, posix } from "path";
import { defineCommand, UsageError } from "../../cli/framework/command";
import { programDir } from "../../cli/project/paths";
import { isUserPath } from "../user-folders";
import { uiStrings } from "./ui-strings";

// A translation starts with a comment that names the revision of its English source. A commit may change only the
// English page. The translation is then stale: the site says so, and a release is blocked until it is updated.

const revisionHeader = /^<!-- translates \S+ at (\w+) -->\n\n/;

const exists = (file: string) => existsSync(join(programDir, file));
const read = (file: string) => readFileSync(join(programDir, file), "utf8");

/** Returns the English page that a file translates, or undefined if the file is not a translation. */
export function findEnglishSource(file: string): string | undefined {
  if (/^README\.[\w-]+\.md$/.test(file)) return "README.md";
  return /^docs\/zh\/.+\.md$/.test(file) ? file.replace("docs/zh/", "docs/") : undefined;
}

function listRequiredTranslations(englishFile: string): string[] {
  if (englishFile === "README.md") return ["README.zh-CN.md", "README.ja.md"];
  return [englishFile.replace("docs/", "docs/zh/")];
}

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

/** Whether a file is a translation whose English source has changed or been removed. */
export function isStale(file: string): boolean {
  const englishFile = findEnglishSource(file);
  if (englishFile === undefined) return false;

  return !exists(englishFile) || !isCurrent(read(file), read(englishFile));
}

/** Adds a notice below the title of a stale translation. Returns any other page unchanged. */
export function addStaleNotice(file: string, text: string): string {
  const englishFile = findEnglishSource(file);
  if (englishFile === undefined || isCurrent(text, read(englishFile))) return text;

  const link = posix.relative(posix.dirname(file), englishFile);
  return text
    .replace(revisionHeader, "")
    .replace(/^# .*\n/, (title) => `${title}\n${uiStrings.zh.formatOutdatedNotice(link)}\n`);
}

function listEnglishPages(): string[] {
  const docs = readdirSync(join(programDir, "docs"), { recursive: true, encoding: "utf8" })
    .map((name) => `docs/${name}`)
    .filter((name) => name.endsWith(".md") && !isUserPath(name) && findEnglishSource(name) === undefined);

  return ["README.md", ...docs.sort()];
}

/** Returns one line per missing or stale translation. */
function listPendingTranslations(): string[] {
  return listEnglishPages().flatMap((englishFile) =>
    listRequiredTranslations(englishFile).flatMap((file) => {
      if (!exists(file)) return [`${file} is missing: translate ${englishFile}`];
      if (!isStale(file)) return [];

      const revision = revisionHeader.exec(read(file))?.[1] ?? "?";
      return [`${file} is older than ${englishFile}: git diff ${revision} HEAD:${englishFile}`];
    }),
  );
}

function markAsCurrent(file: string): void {
  const englishFile = findEnglishSource(file);
  if (englishFile === undefined || !exists(file)) throw new UsageError(`${file} is not a translated page`);

  writeFileSync(join(programDir, file), stampRevision(read(file), englishFile, read(englishFile)));
}

const description = `List missing and stale translations, each with the command that shows what changed in English. Exits \
with 1 if there are any. They block a release, but not a commit.`;

export const command = defineCommand(
  () =>
    new Command("translations")
      .description(description)
      .option("--done <pages>", "mark these comma-separated translations as up to date"),

  ({ options: { done = "" }, write }) => {
    for (const file of done.split(",").filter((name) => name !== "")) markAsCurrent(file);

    const pending = listPendingTranslations();
    write(pending.length === 0 ? "Every translation is current\n" : `${pending.join("\n")}\n`);
    return Promise.resolve(pending.length === 0 ? 0 : 1);
  },
);
