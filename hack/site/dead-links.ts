import { existsSync, readFileSync } from "fs";
import { dirname, join } from "path";
import { slugifyHeading } from "./links";

/** Returns the targets of a page's relative links and images. */
export function listRelativeLinks(text: string): string[] {
  return [...text.matchAll(/\]\(([^):]+)\)/g)].map(([, link = ""]) => link);
}

/** Whether a relative link's file and heading exist. @param page the absolute path of the page that has the link */
export function isLiveLink(page: string, link: string): boolean {
  const [path = "", anchor] = link.split("#");
  const file = path === "" ? page : join(dirname(page), path);
  if (!existsSync(file)) return false;
  if (anchor === undefined) return true;

  const headings = [...readFileSync(file, "utf8").matchAll(/^#+ (.*)$/gm)];
  return headings.some(([, heading = ""]) => slugifyHeading(heading) === anchor);
}

/** Replaces each relative link that `isLive` rejects with its text. */
export function removeDeadLinks(text: string, isLive: (link: string) => boolean): string {
  return text.replace(/!?\[([^\]]*)\]\(([^):]+)\)/g, (whole, label: string, link: string) =>
    isLive(link) ? whole : label,
  );
}
