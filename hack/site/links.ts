// Maps the repository's Markdown files, and the links in them, to pages of the documentation site. In the repository,
// links point to files so that they work on GitHub and in editors. This module does not need the site's dependencies.
import { posix } from "path";
import { findChinesePage, japaneseReadme } from "./translated-pages";

/** For each language: its site folder, the README that is its home page, and its docs folder in the repository. */
export const languages = {
  en: { folder: "", readme: "README.md", documents: "docs/" },
  zh: { folder: "zh/", readme: "README.zh-CN.md", documents: "docs/zh/" },
} as const;

/** The index of each docs folder. Its tables are the sidebar. */
export const indexFile = "README.md";
const indexPage = "manual.md";
const japanesePage = "ja.md";

/** The folder with the images in the docs. It is copied to the site. */
export const picturesDir = "docs/pictures/";

/** Returns the site path of a repository file, such as zh/operations/dns.md, or undefined if the file is not a page. */
export function toPagePath(file: string): string | undefined {
  if (file === japaneseReadme) return japanesePage;

  // Chinese is checked first because docs/zh/ is inside docs/.
  for (const { folder, readme, documents } of [languages.zh, languages.en]) {
    if (file === readme) return `${folder}index.md`;
    if (file === documents + indexFile) return folder + indexPage;
    if (file.startsWith(documents) && file.endsWith(".md")) {
      return folder + file.slice(documents.length).replace(/\/README\.md$/, "/index.md");
    }
  }
  return undefined;
}

/** Returns the repository file of a page. The inverse of `toPagePath`. */
export function toSourcePath(page: string): string {
  if (page === japanesePage) return japaneseReadme;

  const { folder, readme, documents } = page.startsWith("zh/") ? languages.zh : languages.en;
  if (page === `${folder}index.md`) return readme;
  if (page === folder + indexPage) return documents + indexFile;

  return documents + page.slice(folder.length).replace(/\/index\.md$/, "/README.md");
}

/**
 * Rewrites the target of a Markdown link or image for the site.
 * @param file the file that contains the link, relative to the repository root
 * @param repositoryUrl the base URL for links to files that are not on the site
 * @returns undefined if the target is not on the site and there is no `repositoryUrl`
 */
export function resolveLink(file: string, link: string, repositoryUrl: string | undefined): string | undefined {
  const isExternalOrAnchor = /^([a-z]+:|#)/.test(link);
  if (isExternalOrAnchor) return link;

  const [path = "", fragment] = link.split("#");
  const target = posix.join(posix.dirname(file), path).replace(/\/$/, "");
  const hash = fragment === undefined ? "" : `#${fragment}`;

  const isPicture = /\.(svg|png)$/.test(target) && target.startsWith(picturesDir);
  if (isPicture) return `/pictures/${target.slice(picturesDir.length)}`;

  const page = toPagePath(target);
  if (page !== undefined) return `/${page.replace(/(^|\/)index\.md$/, "$1").replace(/\.md$/, ".html")}${hash}`;

  if (repositoryUrl === undefined) return undefined;
  return `${repositoryUrl.replace(/\/?$/, "/")}${target}${hash}`;
}

/** Converts a heading to an anchor with GitHub's algorithm, which the links in the docs rely on. */
export function slugifyHeading(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-");
}

/** A heading in the sidebar, with the pages or further headings below it. */
export interface SidebarGroup<Item> {
  readonly text: string;
  readonly items: Item[];
}

export interface SidebarLink {
  readonly text: string;
  readonly link: string;
}

/** Builds the sidebar from the index. Each section with a table is a part, and each row is a topic with its pages. */
export function buildSidebar(indexPath: string, markdown: string): SidebarGroup<SidebarGroup<SidebarLink>>[] {
  const parseTopic = (row: string): SidebarGroup<SidebarLink> => {
    const [, topic = "", pages = ""] = row.split("|").map((cell) => cell.trim());
    const items = [...pages.matchAll(/\[([^\]]+)\]\(([^)]+)\)/g)].map(([, text = "", link = ""]) => ({
      text,
      link: keepLanguage(toPagePath(indexPath) ?? "", resolveLink(indexPath, link, undefined) ?? ""),
    }));
    return { text: topic, items };
  };

  return markdown.split(/^## /m).flatMap((section) => {
    const [heading = "", ...lines] = section.split("\n");
    const rows = lines.filter((line) => line.startsWith("|") && line.includes("]("));
    return rows.length === 0 ? [] : [{ text: heading, items: rows.map(parseTopic) }];
  });
}

/**
 * Most of the reference and the contributors' pages are in English, but the Chinese site has copies, so that readers keep their
 * sidebar and can search the reference. Points a link from a Chinese page at the copy. A translated page has no copy, and its
 * translation has other anchors.
 * @param page the site path of the page that contains the link
 */
export function keepLanguage(page: string, link: string): string {
  const { folder } = languages.zh;
  if (!page.startsWith(folder) || !/^\/(reference|contributing)\//.test(link)) return link;

  const source = toSourcePath(link.slice(1).replace(/\.html(#.*)?$/, ".md"));
  return findChinesePage(source) === undefined ? `/${folder}${link.slice(1)}` : link;
}
