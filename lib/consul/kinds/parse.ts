// Parses the HCL, JSON and YAML files that declare config entries, prepared queries, external services and ACL rules.

import { randomUUID } from "crypto";
import { visit } from "yaml";
import { Literal } from "./fields";
import { isObject, Json } from "./model";
import { isNestedTooDeeply, maxNesting, nestingError } from "../../util/nesting";
import { maxAliasCount, parseYamlDocuments } from "../../util/yaml";

/** Parses a file of config entries, queries or services. Numbers such as 1.10 are returned as a `Literal`. */
export function parseObjects(text: string, extension: string): Json[] {
  const objects = parseDocuments(text, extension).flat();
  if (objects.length === 0 || !objects.every(isObject)) throw new Error("expected an object or a list of objects");
  // YAML aliases can add levels, or form a cycle.
  if (objects.some((object) => isNestedTooDeeply(object))) throw new Error(nestingError);
  return objects;
}

function parseDocuments(text: string, extension: string): unknown[] {
  const isHcl = extension === ".hcl";
  if (!isHcl && extension !== ".json") return parseYaml(text);

  if (!isHcl) parseJson(text);
  checkNesting(text);
  const document = keepNumberSpelling(text, isHcl ? hclToJson : (json) => json);
  checkRepeatedFields(text, isHcl);
  return [document];
}

/** Node's own message can quote the input, which may be secret. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    const comment = /^[ \t]*(\/[/*]|#|```)/m.exec(text);
    if (comment) {
      throw new Error(`line ${lineAt(text, comment.index)}: invalid JSON (remove the comment or code fence)`, {
        cause,
      });
    }

    const [, problem, position] = /^([^"]*?)(?: in JSON)? at position (\d+)/.exec((cause as Error).message) ?? [];
    if (problem === undefined) throw new Error("invalid JSON", { cause });
    throw new Error(`line ${lineAt(text, Number(position))}: invalid JSON (${problem})`, { cause });
  }
}

function parseYaml(text: string): unknown[] {
  const values = parseYamlDocuments(text, { stringKeys: true, merge: true }).map((document): unknown => {
    const [error] = document.errors;
    if (error) {
      throw new Error(`line ${error.linePos?.[0].line ?? "?"}: ${error.message.split(/ at line |\n/)[0] ?? ""}`);
    }

    visit(document, {
      Scalar: (_, node) => {
        const { value, source } = node;
        if (source === undefined || (typeof value !== "number" && typeof value !== "boolean")) return;
        node.value = new Literal(source, value);
      },
    });
    return document.toJS({ maxAliasCount }) as unknown;
  });
  return values.filter((value) => value !== null);
}

/** In JSON and HCL: a string, comment, heredoc, identifier, brace, bracket or decimal number. */
const token =
  /"(?:[^"\\]|\\.)*"|(?:#|\/\/).*|\/\*[^]*?\*\/|<<-?(\w+)\n[^]*?^\s*\1$|0x\w+|[\p{L}_][\p{L}\d_.-]*|[{}[\]]|(-?\d[\d.]*(?:e[+-]?\d+)?)/gimu;

function checkNesting(text: string): void {
  let depth = 0;
  for (const { 0: word, index } of text.matchAll(token)) {
    if (word === "{" || word === "[") depth++;
    if (word === "}" || word === "]") depth--;
    if (depth > maxNesting) throw new Error(`line ${lineAt(text, index)}: ${nestingError}`);
  }
}

/** Both parsers keep the last value of a repeated field, which merges two objects in one HCL file into a third. */
function checkRepeatedFields(text: string, isHcl: boolean): void {
  // HCL appends repeated blocks and lists.
  const assignment = isHcl ? /\s*[=:]\s*[^\s[{]/y : /\s*:/y;
  const scopes = [new Set<string>()];

  for (const { 0: word, index } of text.matchAll(token)) {
    if (word === "{") scopes.push(new Set());
    if (word === "}") scopes.pop();

    assignment.lastIndex = index + word.length;
    if (!assignment.test(text)) continue;

    const field = word.replace(/^"|"$/g, "");
    if (scopes.at(-1)?.has(field)) {
      const hint = isHcl && /^kind$|^name$/i.test(field) ? "An HCL file holds one entry" : "Keep one";
      throw new Error(`line ${lineAt(text, index)}: ${field} is set twice. ${hint}`);
    }
    scopes.at(-1)?.add(field);
  }
}

function lineAt(text: string, index: number): number {
  return text.slice(0, index).split("\n").length;
}

/**
 * Neither parser exposes the source of a number, so those that parsing would alter pass through it as marked strings.
 */
function keepNumberSpelling(text: string, toJson: (text: string) => string): unknown {
  const marker = randomUUID();
  const marked = text.replace(token, (match, _: unknown, number: string | undefined) => {
    const isAltered = Number.isFinite(Number(number)) && String(Number(number)) !== number;
    return isAltered ? `"${marker}${match}"` : match;
  });

  return JSON.parse(toJson(marked), (_, value: unknown) => {
    if (typeof value !== "string" || !value.startsWith(marker)) return value;

    const source = value.slice(marker.length);
    // HCL reads a leading zero as octal.
    return new Literal(source, /^-?0[0-7]+$/.test(source) ? parseInt(source, 8) : Number(source));
  });
}

/** Uses Consul's own HCL parser, compiled to JavaScript. It is slow to load, so it is loaded on demand. */
function hclToJson(text: string): string {
  const parser = require("js-hcl-parser") as { parse(text: string): string };
  const result = parser.parse(text);
  if (result.startsWith("{")) return result;

  const [, line, problem] = /At (\d+):\d+: (.*)/s.exec(result) ?? [];
  if (line !== undefined) throw new Error(`line ${line}: ${problem ?? ""}`);

  const number = /parsing "(\d+)": value out of range/.exec(result)?.[1];
  throw new Error(
    number === undefined ? result.replace(/^unable to parse JSON: /, "") : `write the number in quotes: "${number}"`,
  );
}
