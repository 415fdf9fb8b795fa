// Paths of settings as errors print them, such as servers.nodes[0].address.

import { formatPath, Path } from "../../../settings/validation";

/** Whether one path is the other, or a block that contains it. */
export function pathsOverlap(a: string, b: string): boolean {
  return isWithin(a, b) || isWithin(b, a);
}

export function isWithin(path: string, block: string): boolean {
  return path === block || path.startsWith(`${block}.`) || path.startsWith(`${block}[`);
}

/** Deep-copies arrays and plain objects, and applies `transform` to every other value. */
export function mapLeaves(
  value: unknown,
  transform: (leaf: unknown, path: string) => unknown,
  path: Path = [],
): unknown {
  if (Array.isArray(value)) return value.map((item, i) => mapLeaves(item, transform, [...path, i]));

  const isBlock = typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;
  if (!isBlock) return transform(value, formatPath(path));

  const entries = Object.entries(value).map(([key, child]) => [key, mapLeaves(child, transform, [...path, key])]);
  return Object.fromEntries(entries);
}

/** Every string in the settings, by path. */
export function listStrings(settings: unknown): Map<string, string> {
  const strings = new Map<string, string>();
  mapLeaves(settings, (leaf, path) => typeof leaf === "string" && strings.set(path, leaf));
  return strings;
}
