/**
 * Somebody's text for a terminal: what would move the cursor, turn text around or hide it is shown as its code.
 * @param kept characters that stay: those of lines, unless given
 */
export function visible(text: string, kept = "\n\t"): string {
  const code = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (one) => (kept.includes(one) ? one : one.split("").map(code).join("")));
}
