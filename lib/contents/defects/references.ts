// Finds references to secrets that would not give their reader the secret.

import { load } from "js-yaml";
import { extname } from "path";
import type { FileItem } from "../../consul/kinds/model";
import { textOfItem } from "../mask";
import { insertSecrets, referencedSecrets } from "../secrets";
import { detectSpringFormat } from "./spring";
import type { Defect, DefectContext } from "./types";

export function findReferenceDefect(item: FileItem, { secretNames }: DefectContext): Defect | undefined {
  const text = textOfItem(item);
  if (!/pulumi.?secret/i.test(text)) return undefined;

  if (/\$\{\s*pulumi.?secret/i.test(String(insertSecrets(text, {})))) {
    return { message: "has a misspelled reference, which is published as text. Write ${pulumi-secret:NAME}" };
  }

  const names = referencedSecrets(text);
  if (names.length > 0 && !item.secret) {
    // `pull` also adds %bytes so that a reference that someone wrote to Consul stays text.
    const isExactForOtherReason = typeof item.value !== "string" || /[\r\ufeff]/.test(text);
    return {
      message:
        "a %bytes file is published unchanged, so its reference to a secret stays text. " +
        "Remove %bytes from its name, or move the whole value to consul:secretKeys",
      isUncertain: !isExactForOtherReason && !names.some((name) => secretNames.includes(name)),
    };
  }

  return keepsQuotes(item, text)
    ? { message: "the quotes that pulumi-secret-json adds would be part of the value. Use ${pulumi-secret:NAME} here" }
    : undefined;
}

function keepsQuotes(item: FileItem, text: string): boolean {
  // A string may hold JSON, in which the reference follows a quoted name.
  if (item.kind !== "keys") return /(?<!\\":\s*)\$\{pulumi-secret-json:/.test(text);

  const format = detectFormat(item);
  if (format === "properties") return /^[^\s#!=:]+[ \t]*[=:][^"\n]*\$\{pulumi-secret-json:/m.test(text);

  // In YAML, the reference must start a value, which may have an anchor or a tag.
  const withinValue =
    /^[^#\n]*\$\{pulumi-secret-json:(?<!(?:(?:^|[[{,]|":)[ \t]*|[:=-][ \t]+)(?:[&!]\S+ +){0,2}\$\{[\w-]+:)/m;
  return format === "yaml" && withinValue.test(text);
}

function detectFormat(item: FileItem): "yaml" | "properties" | undefined {
  const extension = extname(item.name).toLowerCase();
  if (extension === ".properties") return "properties";
  return [".json", ".yml", ".yaml"].includes(extension) ? "yaml" : detectSpringFormat(item);
}

/** Finds a secret that YAML or JSON would read as something else, such as one with ` #` or a leading zero. */
export function findAlteredSecret(item: FileItem, secrets: Readonly<Record<string, string>>): string | undefined {
  if (item.kind !== "keys" || !item.secret || detectFormat(item) !== "yaml") return undefined;

  for (const [i, line] of textOfItem(item).split("\n").entries()) {
    const name = referencedSecrets(line).find((name) => Object.hasOwn(secrets, name) && isAltered(line, name, secrets));
    if (name !== undefined) {
      return `line ${i + 1}: the secret ${name} needs quoting. Write \${pulumi-secret-json:${name}} as the whole value`;
    }
  }
  return undefined;
}

function isAltered(line: string, name: string, secrets: Readonly<Record<string, string>>): boolean {
  const marker = "PULUMI_SECRET";
  const secret = secrets[name] ?? "";

  const isJsonValue = /^\s*[{[]/.test(secret) && /^\s*"[^"]*"\s*:\s*\$\{[^}]*\}\s*,?\s*$/.test(line);
  // JavaScript would round a long integer, which Spring keeps.
  const isInteger = /^[1-9]\d*$/.test(secret);
  if (isJsonValue || isInteger) return false;

  // A line that is not a field or list item by itself is text, as in a block scalar.
  const withMarker = parseLine(insertSecrets(line, { [name]: marker }) as string);
  if (withMarker === undefined) return false;

  const expected = withMarker.replaceAll(marker, () => JSON.stringify(secret).slice(1, -1));
  return parseLine(insertSecrets(line, { [name]: secret }) as string) !== expected;
}

/** @returns JSON in which every scalar is a string. Undefined unless the line is a valid field or list item. */
function parseLine(line: string): string | undefined {
  try {
    const parsed = load(line.trim().replace(/",$/, '"'));
    if (typeof parsed !== "object") return undefined;

    const isScalar = (value: unknown): boolean => typeof value === "number" || typeof value === "boolean";
    return JSON.stringify(parsed, (_, value: unknown) => (isScalar(value) ? String(value) : (value ?? "")));
  } catch {
    return undefined;
  }
}
