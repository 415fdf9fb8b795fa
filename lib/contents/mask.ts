// Heuristics that keep credentials in the values of items out of logs. They prefer hiding too much.

import { canonicalJson, Item, ItemRef } from "../consul/kinds/model";
import { valueDigest } from "./compare";
import { insertSecrets, referencedSecrets } from "./secrets";
import type { ItemState } from "./step";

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

export function hasSecretName({ kind, name }: ItemRef): boolean {
  return kind === "keys" && hasSecretWord(name);
}

/** The forms in which known secrets can appear in a text, longest first. */
function secretSpellings(secrets: readonly string[]): string[] {
  const spellings = secrets.flatMap((secret) => [secret, JSON.stringify(secret).slice(1, -1)]);
  return spellings.filter((spelling) => spelling !== "").sort((a, b) => b.length - a.length);
}

export function maskKnownSecrets(text: string, secrets: readonly string[]): string {
  // Consul converts some fields to lower case before it quotes them.
  const spellings = secretSpellings([...secrets, ...secrets.map((secret) => secret.toLowerCase())]);
  return spellings.reduce((rest, secret) => rest.replaceAll(secret, secret.replace(/.+/g, masked)), text);
}

/** Shorter secrets occur in a text by chance. */
const minSecretLength = 8;

export function containsKnownSecret(text: string, secrets: readonly string[]): boolean {
  return secretSpellings(secrets).some((secret) => secret.length >= minSecretLength && text.includes(secret));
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
  if (hasSecretName(item)) return undefined;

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

/** The field of a line in a list, and of one that cannot be found again once its secret has changed. */
const [listItem, anyField] = ["-", "*"];

/** The names by which a line is recognized, whatever its value and indentation. */
function fieldsOf(line: string): string[] {
  const name = assignment.exec(line.trimEnd())?.[1]?.replace(/^[\s#-]+|[\s"':=]/g, "");
  return [...(name === undefined ? [] : [name]), ...(/^[\s#]*- /.test(line) ? [listItem] : [])];
}

/** The names further along a line, as in `a.name: 1` or `{ name: 1 }`. Someone may reformat a value in Consul. */
function nestedFieldsOf(line: string): string[] {
  return Array.from(line.matchAll(/[{,.]\s*["']?([\w-]+)["']?\s*[:=]/g), ([, name = ""]) => name);
}

/** As in a map from API keys to their clients. */
const referenceInName = /^[\s#"\w.-]*\$\{pulumi-secret[^}]*\}["\w.-]*\s*[:=]/;

/** The fields of a file that refer to secrets. Undefined if a secret is in the name of a field, which diffs show. */
export function findSecretFields(template: string, secrets: Readonly<Record<string, string>>): string[] | undefined {
  const lines = template.split("\n").filter((line) => referencedSecrets(line).length > 0);
  if (lines.some((line) => referenceInName.test(line))) return undefined;

  const spansLines = (line: string): boolean => (insertSecrets(line, secrets) as string).includes("\n");
  return lines.map((line) => (spansLines(line) ? anyField : (fieldsOf(line)[0] ?? anyField)));
}

/** What is known about the stack's secrets in one version of a value. */
export interface SecretUse {
  readonly secret?: boolean | undefined;
  readonly secretFields?: readonly string[] | undefined;
}

/** Undefined if no version has a secret field, or if one has secrets in unknown places. */
export function mergeSecretFields(versions: readonly (SecretUse | undefined)[]): string[] | undefined {
  const fields = new Set(versions.flatMap((version) => version?.secretFields ?? []));
  const isUnknown = versions.some((version) => version?.secret && !version.secretFields);
  return isUnknown || fields.size === 0 ? undefined : [...fields].sort();
}

/** The fields that may hold a secret in the declared or the live value. Undefined if none does, or that is unknown. */
export function listSecretFields({ declared, record }: Pick<ItemState, "declared" | "record">): string[] | undefined {
  // The record of an earlier release lacks them.
  const isSameValue = declared !== undefined && record?.declared === valueDigest(declared);
  return mergeSecretFields([declared, isSameValue ? { secretFields: record.secretFields } : record]);
}

/** A line without its value. Only the names of YAML, JSON and Spring's properties stay, which base64 never resembles. */
function maskValue(line: string): string {
  const [, name = "", value = line] = /^([\s-]*"?[\w.-]+"?:(?:\s|$)|[a-z-]+\.[\w.-]+ ?= ?)(.*)/.exec(line) ?? [];
  return value.trim() === "" ? line : `${name}${masked}`;
}

/**
 * The lines of each version of a value, without the stack's secrets and without what looks secret. An old secret is
 * no longer known, so its field gives it away. If it is unclear where a secret ends, every line loses its value.
 */
export function maskVersions(
  items: readonly Item[],
  secrets: readonly string[],
  fields: readonly string[],
): string[][] {
  const hasSecretField = (line: string): boolean =>
    [...fieldsOf(line), ...nestedFieldsOf(line)].some((field) => fields.includes(field));
  const searched = secrets.filter((secret) => fields.length > 0 || secret.length >= minSecretLength);

  const versions = items.map((item) => {
    const text = textOfItem(item);
    const lines = text.split("\n");
    const value = lines.map((line) => (hasSecretField(line) ? line.replace(assignment, "$1x") : line)).join("\n");
    const isWrapped = lines.some((line, i) => hasSecretField(line) && isContinued(lines, i));
    const guessed = isWrapped || fields.includes(anyField) ? undefined : maskLines({ ...item, value });
    return { lines, guessed, known: maskKnownSecrets(text, searched).split("\n") };
  });

  const isUnclear = versions.some(({ guessed }) => !guessed);
  return versions.map(({ lines, guessed = [], known }) =>
    known.map((line, i) => {
      const hidesValue = isUnclear || hasSecretField(line) || (line !== lines[i] && guessed[i] !== lines[i]);
      if (hidesValue) return maskValue(line);
      return line === lines[i] ? (guessed[i] ?? masked) : line;
    }),
  );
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
