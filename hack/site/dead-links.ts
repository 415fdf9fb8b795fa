import { existsSync, readFileSync } from "fs";
import { dirname, join } from "path";
import { slugifyHeading } from "./links";

/** Returns the targets of a page's relative links and images. */
export function listRelativeLinks(text: string): string[] {
  return [...text.matchAll(/\]\(([^):]+)\)/g)].map(([, link = ""]) => link);
}

/** Returns the anchors of a page's headings, and those that `<a id>` keeps for sections that were moved or renamed. */
function listAnchors(text: string): string[] {
  const prose = text.replace(/^ *```[\s\S]*?^ *```/gm, "");
  const headings = [...prose.matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) => slugifyHeading(heading));
  const kept = [...prose.matchAll(/<a id="([^"]+)">/g)].map(([, id = ""]) => id);

  return [...headings, ...kept];
}

/** Whether a relative link's file and heading exist. @param page the absolute path of the page that has the link */
export function isLiveLink(page: string, link: string): boolean {
  const [path = "", anchor] = link.split("#");
  const file = path === "" ? page : join(dirname(page), path);
  if (!existsSync(file)) return false;
  if (anchor === undefined) return true;

  return listAnchors(readFileSync(file, "utf8")).includes(anchor);
}

/** Replaces each relative link that `isLive` rejects with its text. */
export function removeDeadLinks(text: string, isLive: (link: string) => boolean): string {
  return text.replace(/!?\[([^\]]*)\]\(([^):]+)\)/g, (whole, label: string, link: string) =>
    isLive(link) ? whole : label,
  );
}
