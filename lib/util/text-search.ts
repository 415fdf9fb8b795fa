const maxPrefixLength = 16;

/**
 * Returns a function that lists the `needles` that a text contains, in their given order. Its cost follows the length
 * of the text, not the number of needles. Empty needles are ignored.
 */
export function createSearch(needles: readonly string[]): (text: string) => readonly string[] {
  const distinct = [...new Set(needles)].filter((needle) => needle !== "");
  const ranks = new Map(distinct.map((needle, rank) => [needle, rank]));
  const prefixLength = distinct.reduce((shortest, { length }) => Math.min(shortest, length), maxPrefixLength);

  const lengthsByPrefix = new Map<string, Set<number>>();
  for (const needle of distinct) {
    const prefix = needle.slice(0, prefixLength);
    lengthsByPrefix.set(prefix, (lengthsByPrefix.get(prefix) ?? new Set<number>()).add(needle.length));
  }

  function search(text: string): string[] {
    const found = new Set<string>();
    for (let start = 0; start + prefixLength <= text.length; start++) {
      for (const length of lengthsByPrefix.get(text.slice(start, start + prefixLength)) ?? []) {
        const candidate = text.slice(start, start + length);
        if (ranks.has(candidate)) found.add(candidate);
      }
    }
    return [...found].sort((a, b) => (ranks.get(a) ?? 0) - (ranks.get(b) ?? 0));
  }

  // Every application's ConfigMap has the same script.
  const results = new Map<string, readonly string[]>();
  return (text) => {
    const result = results.get(text) ?? search(text);
    results.set(text, result);
    return result;
  };
}
