// The names that a URL path cannot carry. See "Names in URLs" in docs/contributing/assumptions/consul.md.

/** Consul rejects a path with a character that Go does not count as printable, however it is encoded. */
export function findUnprintable(text: string): string | undefined {
  return /(?! )[\p{C}\p{Z}]/u.exec(text)?.[0];
}

/** Go's router also redirects a path with an empty, `.` or `..` segment. */
export function fitsInPath(name: string): boolean {
  // Consul's Unicode tables may be older than Node's, and lack the latest emoji and rare ideographs.
  const isPrintable = findUnprintable(name) === undefined && !/[\u{10000}-\u{10ffff}]/u.test(name);
  return isPrintable && !name.split("/").some((segment) => /^\.{0,2}$/.test(segment));
}
