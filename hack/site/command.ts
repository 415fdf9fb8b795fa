import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { spawn } from "child_process";
import { once } from "events";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { dirname, join, posix } from "path";
import { defineCommand, formatExamples } from "../../cli/framework/command";
import { parsePort } from "../../cli/framework/options";
import { waitForInterrupt } from "../../cli/framework/signals";
import { programDir } from "../../cli/project/paths";
import { isUserPath } from "../user-folders";
import { isLiveLink, removeDeadLinks } from "./dead-links";
import { languages, picturesDir, toPagePath } from "./links";

import { isSearchable } from "./search";
import { serve } from "./serve";
import { findEnglishSource, japaneseReadme } from "./translated-pages";
import { isCurrent } from "./translations";
import { japaneseStaleNotice, uiStrings } from "./ui-strings";

const { setUp } = require("../../cli/setup") as { setUp: (directory: string) => void };

const siteDir = __dirname;
const pagesDir = join(siteDir, ".cache/pages");
export const siteOutputDir = join(siteDir, "dist");

const read = (file: string): string => readFileSync(join(programDir, file), "utf8");

/** Whether a file translates a page that has been removed. */
function isOrphaned(file: string): boolean {
  const englishFile = findEnglishSource(file);
  return englishFile !== undefined && !existsSync(join(programDir, englishFile));
}

/** The Markdown files of the site, relative to the repository. */
export function listSiteDocuments(): string[] {
  const readmes = Object.values(languages).map(({ readme }) => readme);
  const docs = readdirSync(join(programDir, "docs"), { recursive: true, encoding: "utf8" })
    .map((name) => `docs/${name}`)
    .filter((name) => name.endsWith(".md") && !isUserPath(name) && !isOrphaned(name));

  return [...readmes, japaneseReadme, ...docs].sort();
}

function writePage(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

/** `source` tells the config where the page's links start from. */
function addFrontMatter(file: string, text: string): string {
  return `---\nsource: ${file}\nsearch: ${isSearchable(file)}\n---\n\n${text}`;
}

function addNotice(text: string, notice: string): string {
  return text.replace(/^# .*\n/m, (title) => `${title}\n${notice}\n`);
}

/**
 * Returns a document as the site shows it. Translations are brought up to date only for a release, so one may be older
 * than its English page, and link to what no longer exists.
 */
export function preparePage(file: string, text: string): string {
  const englishFile = findEnglishSource(file);
  if (englishFile === undefined) return text;

  const folder = posix.dirname(file);
  const isOnSite = (link: string): boolean => {
    const target = posix.join(folder, link.replace(/#.*/, ""));
    return isLiveLink(join(programDir, file), link) && !isOrphaned(target);
  };
  const page = removeDeadLinks(text, isOnSite);
  if (isCurrent(text, read(englishFile))) return page;

  const formatNotice = file === japaneseReadme ? japaneseStaleNotice : uiStrings.zh.staleNotice;
  return addNotice(page, formatNotice(posix.relative(folder, englishFile)));
}

/** Copies the documents and images into the site's folder, because VitePress reads no page outside it. */
function copyPages(): void {
  const pages = listSiteDocuments().map((file) => ({
    file,
    path: toPagePath(file) ?? file,
    text: preparePage(file, read(file)),
  }));

  rmSync(pagesDir, { recursive: true, force: true });
  for (const { file, path, text } of pages) writePage(join(pagesDir, path), addFrontMatter(file, text));

  // The language menu needs every page on the Chinese site, so an untranslated page is copied there.
  for (const { file, path, text } of pages) {
    const chinesePage = join(pagesDir, languages.zh.folder, path);
    if (path.startsWith(languages.zh.folder) || existsSync(chinesePage)) continue;

    const copy = file === japaneseReadme ? text : addNotice(text, uiStrings.zh.untranslatedNotice);
    writePage(chinesePage, addFrontMatter(file, copy));
  }

  cpSync(join(programDir, picturesDir), join(pagesDir, "public/pictures"), { recursive: true });
}

/** @returns the exit code of VitePress, or 130 if interrupted */
async function runVitePress(env: Record<string, string>, interrupted: Promise<unknown>): Promise<number> {
  const child = spawn(process.execPath, [join(siteDir, "node_modules/vitepress/bin/vitepress.js"), "build", "."], {
    cwd: siteDir,
    env: { ...process.env, ...env },
    // Its output is progress, so it goes to stderr.
    stdio: ["ignore", 2, 2],
  });

  const exited = (once(child, "exit") as Promise<[number | null]>).then(([exitCode]) => exitCode ?? 1);
  const terminated = interrupted.then(() => {
    child.kill("SIGTERM");
    return 130;
  });
  return Promise.race([exited, terminated]);
}

function parseBasePath(text: string): string {
  if (!/^\/(.*\/)?$/.test(text)) throw new InvalidArgumentError("Expected a path that starts and ends with /.");
  return text;
}

const description = `Build the documentation site, in English and Chinese, into hack/site/dist. Its npm packages are \
installed on first use. The READMEs are the front pages, and the tables of docs/README.md are the sidebar.`;

export const command = defineCommand(
  () =>
    new Command("site")
      .description(description)
      .option("--base <path>", "path of the site on its host, such as /consul/", parseBasePath, "/")
      .option("--sources <url>", "URL prefix of links to source files; without it, they become plain text")
      .option("--show", "serve the site locally until Ctrl-C")
      .option("--port <port>", "port for --show", parsePort, 8080)
      .addHelpText("after", formatExamples(["npm run site -- --show"])),

  async ({ options: { base, sources = "", show, port }, write }) => {
    setUp(siteDir);
    copyPages();

    const interrupted = waitForInterrupt();
    const exitCode = await runVitePress({ SITE_BASE: base, SITE_SOURCES: sources }, interrupted);
    if (exitCode !== 0) return exitCode;
    write(`hack/site/dist: ${listSiteDocuments().length} pages\n`);

    if (show) {
      const { url } = await serve(siteOutputDir, base, port);
      write(`${url} until Ctrl-C\n`);
      await interrupted;
    }
    return 0;
  },
);
