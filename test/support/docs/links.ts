import { ok } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { isLiveLink, listRelativeLinks } from "../../../hack/site/dead-links";

/** Returns the relative links whose file or heading is missing, as `page: link`. @param pages relative to `root` */
export function findDeadLinks(root: string, pages: readonly string[]): string[] {
  const links = pages.flatMap((page) =>
    listRelativeLinks(readFileSync(join(root, page), "utf8")).map((link) => ({ page, link })),
  );
  ok(links.length > 60, "the pages have too few links to be the manual");

  return links
    .filter(({ page, link }) => !isLiveLink(join(root, page), link))
    .map(({ page, link }) => `${page}: ${link}`);
}
