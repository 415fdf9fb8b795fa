// Maps the repository's Markdown files, and the links in them, to pages of the documentation site. In the repository,
// links point to files so that they work on GitHub and in editors. This module does not need the site's dependencies.
import { posix } from "path";

/** For each language: its site folder, the README that is its home page, and its docs folder in the repository. */
export const languages = {
  en: { folder: "", readme: "README.md", documents: "docs/" },
  zh: { folder: "zh/", readme: "README.zh-CN.md", documents: "docs/zh/" },
} as const;

/** The folder with the images in the docs. It is copied to the site. */
export const picturesDir = "docs/pictures/";

/** Returns the site path of a repository file, such as zh/dns.md, or undefined if the file is not a page. */
export function toPagePath(file: string): string | undefined {
  // Chinese is checked first because docs/zh/ is inside docs/.
  for (const { folder, readme, documents } of [languages.zh, languages.en]) {
    if (file === readme) return `${folder}index.md`;
    if (file.startsWith(documents) && file.endsWith(".md")) return folder + file.slice(documents.length);
  }
  return undefined;
}

/** Returns the repository file of a page. The inverse of `toPagePath`. */
export function toSourcePath(page: string): string {
  const { folder, readme, documents } = page.startsWith("zh/") ? languages.zh : languages.en;
  return page === `${folder}index.md` ? readme : documents + page.slice(folder.length);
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

export interface SidebarGroup {
  readonly text: string;
  readonly items: readonly { readonly text: string; readonly link: string }[];
}

/** Builds the sidebar from the list in the last section of a README. Each list item becomes a group of links. */
export function buildSidebar(readmePath: string, markdown: string): SidebarGroup[] {
  const lastSection = markdown.split(/^## /m).at(-1) ?? "";
  const listItems = lastSection.split(/^- /m).slice(1);

  return listItems.map((listItem) => {
    const title = /^[^:：]+/.exec(listItem)?.[0] ?? "";
    const items = [...listItem.matchAll(/\[([^\]]+)\]\(([^)]+)\)/g)].map(([, label = "", link = ""]) => ({
      text: label.charAt(0).toUpperCase() + label.slice(1),
      link: resolveLink(readmePath, link, undefined) ?? "",
    }));
    return { text: title, items };
  });
}
