import { escapeControlCharacters } from "../../../lib/util/escape";

const plainWord = /^[a-z][\w./-]*$/;
const ipv4OrCidr = /^\d+(\.\d+){3}(\/\d+)?$/;
const yamlKeyword = /^(y|n|yes|no|on|off|true|false|null)$/i;

/** Returns a YAML scalar on one line that every parser reads as this string. Also safe in a comment. */
export function quote(text: string): string {
  const isPlain = (plainWord.test(text) && !yamlKeyword.test(text)) || ipv4OrCidr.test(text);
  return isPlain ? text : escapeControlCharacters(JSON.stringify(text), "");
}

export function quoteList(items: readonly string[]): string {
  return `[${items.map(quote).join(", ")}]`;
}
