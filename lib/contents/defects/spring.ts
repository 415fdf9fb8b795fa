// Finds configuration that Spring Cloud Consul ignores, misreads or cannot parse. See "Spring Cloud Consul" in
// docs/contributing/assumptions/consul.md.

import { loadAll, YAMLException } from "js-yaml";
import { CST, Lexer } from "yaml";
import type { Item } from "../../consul/kinds/model";
import { textOfItem } from "../mask";
import { insertPlaceholders } from "../secrets";
import type { Defect, DefectContext } from "./types";

const dataKey = /^config\/[^/]+\/data$/;
/** What Spring reads with `format: files`. */
const fileKey = /^config\/[^/]+\.(ya?ml|properties)$/;
const fileInContext = /^(config\/([^/,]+)[^/]*)\/([^/]+)\.(?:ya?ml|properties)$/i;

/** Only the application knows the format of a `data` key, so its text decides. Undefined for other keys. */
export function detectSpringFormat(item: Item): "yaml" | "properties" | undefined {
  if (fileKey.test(item.name)) return item.name.endsWith(".properties") ? "properties" : "yaml";
  if (!dataKey.test(item.name)) return undefined;

  const text = textOfItem(item);
  if (/^\s*[{[<]/.test(text)) return undefined;

  const opensBlock = /^[ \t]*[^\s=#!][^\s=]*:[ \t]*(?:[|>][-+]?|#.*)?\r?\n(?:#.*\r?\n|\r?\n)*(?:[ \t]|- )/m.test(text);
  if (opensBlock) return "yaml";
  if (/^[ \t]*[\w.[\]-]+[ \t]*=/m.test(text)) return "properties";
  return /^[ \t]*[\w.[\]-]+:\s/m.test(text) ? "yaml" : undefined;
}

export function findSpringDefect(item: Item, { isReadBySpring }: DefectContext): Defect | undefined {
  const { name } = item;

  const [, context, application, file] = fileInContext.exec(name) ?? [];
  if (file !== undefined) {
    const hasSpringName = file === application || /^(application|bootstrap|data)(-|$)/i.test(file);
    const message = `Spring ignores this key, unless it is the application's data-key. Move it to kv/${context}/data`;
    return hasSpringName ? { message, isUncertain: !isReadBySpring(name) } : undefined;
  }
  if (!dataKey.test(name) && !fileKey.test(name)) return undefined;

  const text = textOfItem(item);
  if (text.includes("\0")) {
    return {
      message: "is binary, or UTF-16 without a byte-order mark. Save it as UTF-8",
      isUncertain: !isReadBySpring(name),
    };
  }

  const format = detectSpringFormat(item);
  if (format === "properties" && /^[ \t]*[^\s#!].*[^\0-\xff]/m.test(text)) {
    const message = "Spring reads properties as ISO-8859-1, and other characters become ?. Use \\uXXXX, or YAML";
    return { message, isUncertain: !isReadBySpring(name) };
  }

  const yaml = format === "yaml" ? insertPlaceholders(text) : "";
  // Text from a web page or an input method has these spaces, which become part of a name.
  const wideIndent = /^ *[\u00a0\u3000][ \u00a0\u3000]*[\w.-]+:/m.exec(yaml);
  if (wideIndent) {
    const line = yaml.slice(0, wideIndent.index).split("\n").length;
    return { message: `line ${line}: YAML needs plain spaces instead of a no-break or full-width one` };
  }

  const error = findTab(yaml) ?? findSyntaxError(yaml);
  return error === undefined ? undefined : { message: `${error}, so Spring would not start` };
}

/** SnakeYAML accepts a tab only within a scalar or comment, or after an unquoted scalar. */
function findTab(text: string): string | undefined {
  if (!text.includes("\t")) return undefined;

  let line = 1;
  let previous: string[] = [];
  for (const lexeme of new Lexer().lex(text)) {
    const isScalar = previous[1] === CST.SCALAR;
    const followsScalar = previous[0] === CST.SCALAR && !previous[1]?.endsWith("\n");
    if (!isScalar && !followsScalar && /^ *\t/.test(lexeme)) {
      return `line ${line}: YAML needs spaces instead of this tab`;
    }

    line += lexeme.split("\n").length - 1;
    previous = [previous[1] ?? "", lexeme];
  }
  return undefined;
}

/** js-yaml has the same origin as SnakeYAML. The `yaml` package rejects indentation that they accept. */
function findSyntaxError(text: string): string | undefined {
  try {
    loadAll(text);
    return undefined;
  } catch (error) {
    const { reason, mark } = error as Partial<YAMLException>;
    // The rest of the reason can quote the value.
    return `line ${(mark?.line ?? 0) + 1}: invalid YAML (${reason?.split(/ ["!]|: /)[0] ?? "cannot be parsed"})`;
  }
}
