// Checks the names and values of items in a folder. The `check` functions throw; `lintItem` returns warnings.

import { extname } from "path";
import { formatDocsPath } from "../../util/hints";
import { parseYamlDocuments } from "../../util/yaml";
import { looksSecret } from "../mask";
import type { Item, ItemRef } from "../../consul/kinds/model";
import { insertPlaceholders } from "../secrets";
import { isTerraformState } from "../terraform-state";
import { parseJson } from "../../consul/kinds/parse";

/** Consul's default for `limits.kv_max_value_size`. */
export const maxValueSize = 512 << 10;

export function checkValueSize(bytes: number, subject = "the value"): void {
  if (bytes > maxValueSize) {
    throw new Error(`${subject} has ${bytes} bytes, and Consul accepts ${maxValueSize} (512 KB)`);
  }
}

/** A line of equals signs alone is not enough, because it also underlines headings. */
export function checkConflictMarkers(text: string): void {
  const line = text.split("\n").findIndex((line) => /^(<{7}|>{7}|\|{7})( |\r?$)/.test(line));
  if (line !== -1) throw new Error(`line ${line + 1} is a merge conflict marker. Resolve the conflict`);
}

export function checkLfsPointer(text: string): void {
  if (text.startsWith("version https://git-lfs.github.com/spec/v1\n")) {
    throw new Error("it is a Git LFS pointer, not the value. Run `git lfs pull`");
  }
}

/** See "Key names" in docs/contributing/assumptions/consul.md. */
const invalidKeys: readonly (readonly [RegExp, string])[] = [
  [/^$/, "is empty"],
  [/^\s|\s$/, "starts or ends with a space"],
  [/^\//, "starts with /"],
  [/(\.|%2e){2}/i, "contains .."],
  [/%20/, "contains %20"],
];

export function invalidKeyReason({ kind, name }: ItemRef): string | undefined {
  const problem = kind === "keys" ? invalidKeys.find(([pattern]) => pattern.test(name))?.[1] : undefined;
  return problem && `the name ${problem}, which is not portable to Consul 1.22`;
}

/** Warnings about an item. They never quote its value. */
export function lintItem(item: Item & { readonly file: string }): string[] {
  if (isTerraformState(item)) {
    return [`${item.file}: is Terraform state, which may hold passwords. List it in .consulignore, then remove it`];
  }

  const secret = looksSecret(item)
    ? `may contain a plaintext secret. If not, add "!${item.file}" to .consulignore. See ${formatDocsPath("operations/contents.md#secrets")}`
    : undefined;
  return [invalidKeyReason(item), syntaxWarning(item), whitespaceWarning(item), secret].flatMap((warning) =>
    warning === undefined ? [] : [`${item.file}: ${warning}`],
  );
}

/** One final newline is not reported, because `echo 30s | consul kv put KEY -` stores it, and `pull` keeps it. */
function whitespaceWarning({ value, file }: Item & { readonly file: string }): string | undefined {
  const isPaddedWord = typeof value === "string" && /^\S+(?!\n$)\s+$/.test(value);
  return isPaddedWord && !file.endsWith("%bytes")
    ? "ends with spaces or blank lines, which become part of the value"
    : undefined;
}

function syntaxWarning({ name, value }: Item): string | undefined {
  const extension = extname(name).toLowerCase();
  if (typeof value !== "string" || ![".json", ".yml", ".yaml"].includes(extension)) return undefined;

  const text = insertPlaceholders(value);
  try {
    if (extension !== ".json") {
      const [error] = parseYamlDocuments(text, { intAsBigInt: true }).flatMap(({ errors }) => errors);
      return error && `line ${error.linePos?.[0].line ?? 1}: invalid YAML (${error.code})`;
    }
    parseJson(text);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
