import { formatDocsPath } from "../../../lib/util/hints";
import type { PlainSettings } from "../../../settings";

const yearMs = 365 * 86_400_000;

export function listImageWarnings({ servers }: Pick<PlainSettings, "servers">, now: Date): string[] {
  if (servers?.platform !== "ecs") return [];

  const images = new Set(servers.nodes.map(({ imageId }) => imageId ?? servers.imageId));
  const fix = `Set a current imageId to get its security fixes (${formatDocsPath("operations/change-and-upgrade.md")})`;

  return [...images]
    .filter((image) => isOlderThanAYear(image, now))
    .map((image) => `the OS image ${image} is more than a year old. ${fix}`);
}

/** The ID of a public image ends with its build date. That of a custom image has none. */
function isOlderThanAYear(imageId: string, now: Date): boolean {
  const buildDate = /_(\d{4})(\d{2})(\d{2})\b/.exec(imageId)?.slice(1).join("-");
  return buildDate !== undefined && now.getTime() - Date.parse(buildDate) > yearMs;
}
