// Heuristics that keep credentials in the values of items out of logs and pull request comments. They prefer hiding too
// much.

import { canonicalJson, Item } from "../consul/kinds/model";

export const masked = "[secret]";

const secretWords = [
  /passw(or)?d|passphrase|secret|token|credential|authorization|密码|密钥|口令/,
  /(api|access|private|app|auth|aes|master|license|sign(ing)?|encrypt(ion)?)[^a-z\n]?key/,
  /(?<![a-z])(pass|pw|psk|sk|dsn|salt)(?![a-z])|pwd|\.key$|(db|store|key|require)pass/,
];

/** Credentials that can be recognized without a name. */
const secretValues = [
  /:\/\/[^\s/:@]*:(?!\$\{[\w.:-]+\}@)\S{1,256}@/,
  /:[^\s:@]{1,256}@tcp\(/,
  /PRIVATE KEY( BLOCK)?-----/,
  /\b(LTAI|STS\.|AKIA|gh[pousr]_|glpat-|hvs\.|xox[bp]-|sk-|sk_live_)[\w-]{12}/,
  /\beyJ[\w-]{10,2000}\.[\w-]{10}/,
  // "auth" alone is too common in names of services and sections.
  /(?<![a-z])auth["']?\s*[:=]\s*["']?(?!enabled|disabled)[^\s"'{[$]{6}/i,
  /\bBearer (?!\$\{)\S{8}/,
  // Gossip keys of 32 and 16 bytes.
  /(?<![A-Za-z0-9+/])([A-Za-z0-9+/]{43}=|[A-Za-z0-9+/]{22}==)(?![A-Za-z0-9+/=])/,
];

/** `name: value` or `name = value` in YAML, JSON, HCL, properties and env files. */
const assignment = /^([\s#-]*(?:export )?["']?[\p{L}_][\p{L}\d_.[\]-]*["']?\s*[:=]\s*)(.*)$/u;
/** A value that does not open a block, list, heredoc or multi-line string, and is not a YAML alias. */
const singleLineValue = /^("([^"\\]|\\.)*",?|'[^']*',?|[^\s"'`|>[{(<&*!#](.*[^\\])?)$/;
/** A reference to a Pulumi secret, or a Spring placeholder without a default. */
const placeholder = /^["']?(Bearer )?\$\{(pulumi-secret(-json)?:)?[\w.-]+\}["']?,?$/;

function hasSecretWord(text: string): boolean {
  const withoutReferences = text.replaceAll(/\$\{pulumi-secret(-json)?:[\w.-]+\}/g, "");
  const inWords = withoutReferences.replace(/([a-z])([A-Z])/g, "$1 $2");
  const spellings = inWords === withoutReferences ? [inWords] : [withoutReferences, inWords];
  return spellings.some((spelling) => secretWords.some((pattern) => pattern.test(spelling.toLowerCase())));
}

/** The forms in which known secrets can appear in a text, longest first. */
function secretSpellings(secrets: readonly string[]): string[] {
  const spellings = secrets.flatMap((secret) => [secret, JSON.stringify(secret).slice(1, -1)]);
  return spellings.filter((spelling) => spelling !== "").sort((a, b) => b.length - a.length);
}

export function maskKnownSecrets(text: string, secrets: readonly string[]): string {
  // Consul converts some fields to lower case before it quotes them.
  const spellings = secretSpellings([...secrets, ...secrets.map((secret) => secret.toLowerCase())]);
  return spellings.reduce((rest, secret) => rest.replaceAll(secret, masked), text);
}

/** Whether a text contains a known secret. Short ones are not searched for, because they occur by chance. */
export function containsKnownSecret(text: string, secrets: readonly string[]): boolean {
  return secretSpellings(secrets).some((secret) => secret.length >= 8 && text.includes(secret));
}

/** An item's value as text. Binary values are decoded lossily, which is enough to search them. */
export function textOfItem({ kind, value }: Item): string {
  if (typeof value === "string") return value;
  return kind === "keys" ? Buffer.from(value.base64 as string, "base64").toString() : canonicalJson(value, 2);
}

/**
 * The lines of an item's value, with the values of secret-looking fields replaced.
 * @returns undefined if all of it must be hidden, because it is unclear where a secret ends
 */
export function maskLines(item: Item): string[] | undefined {
  if (item.kind === "keys" && hasSecretWord(item.name)) return undefined;

  const lines = textOfItem(item).split("\n");
  const result: string[] = [];
  for (const [i, line] of lines.entries()) {
    const hasSecretValue = secretValues.some((pattern) => pattern.test(line));
    if (!hasSecretValue && !hasSecretWord(line)) {
      result.push(line);
      continue;
    }

    const [, name = "", value = ""] = assignment.exec(line.trimEnd()) ?? [];
    const isNamed = hasSecretWord(name) || (hasSecretValue && value.includes("://"));
    if (!isNamed || !singleLineValue.test(value) || line.includes("-----") || isContinued(lines, i)) return undefined;
    result.push(placeholder.test(value) ? line : `${name}${masked}`);
  }
  return result;
}

/** In YAML, a value continues on lines that are indented further. */
function isContinued(lines: readonly string[], index: number): boolean {
  let next = index + 1;
  while (lines[next]?.trim() === "") next++;
  return (lines[next] ?? "").search(/\S/) > (lines[index] ?? "").search(/[^\s-]/);
}

export function looksSecret(item: Item): boolean {
  const text = textOfItem(item);
  return text !== "" && !placeholder.test(text) && maskLines(item)?.join("\n") !== text;
}
