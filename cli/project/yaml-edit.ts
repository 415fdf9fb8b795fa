// Changes one value in YAML text and leaves every other character as it is. Serializing a parsed document instead would
// reformat the whole file, and bury a one-line change in a pull request.

import { isCollection, isMap, isPair, isScalar, Node, parseDocument, YAMLMap, YAMLSeq } from "yaml";

export type Path = readonly (string | number)[];

type Collection = YAMLMap | YAMLSeq;

/** Offsets in the text. The end is exclusive. */
interface Span {
  readonly start: number;
  readonly end: number;
}

/** Words that are not strings in YAML 1.1, which Pulumi reads. */
const keywords = /^(true|false|yes|no|on|off|y|n|null)$/i;

/**
 * Sets the value at a path, and creates the maps that lead to it. An undefined value removes the key or list item.
 * Aliases and merge keys are not followed, so the caller must check that the result means what it should.
 */
export function editYaml(text: string, path: Path, value: unknown): string {
  const root = parseDocument(text, { schema: "failsafe" }).contents;
  if (root === null) throw new Error("the file is empty");

  return editNode(text, root, path, value);
}

function editNode(text: string, node: Node, path: Path, value: unknown): string {
  const [key, ...rest] = path;
  if (key === undefined) return replaceNode(text, node, value);
  if (!isCollection(node)) return value === undefined ? text : replaceNode(text, node, nest(path, value));

  const index = isMap(node)
    ? node.items.findIndex((pair) => isScalar(pair.key) && pair.key.value === key)
    : Number(key);
  const item = node.items[index];
  if (item === undefined) return value === undefined ? text : appendItem(text, node, key, nest(rest, value));
  if (rest.length === 0 && value === undefined) return removeItem(text, node, index);

  return editNode(text, (isPair(item) ? item.value : item) as Node, rest, value);
}

function nest(path: Path, value: unknown): unknown {
  return path.reduceRight((inner, key) => ({ [key]: inner }), value);
}

/** Formats a value on one line, in the style of the committed stack files. */
export function formatInline(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(formatInline).join(", ")}]`;

  if (typeof value === "object" && value !== null) {
    const entries = Object.entries(value).map(([key, entry]) => `${formatInline(key)}: ${formatInline(entry)}`);
    return entries.length === 0 ? "{}" : `{ ${entries.join(", ")} }`;
  }

  const isPlainWord = typeof value === "string" && /^[a-z][\w.-]*$/i.test(value) && !keywords.test(value);
  return isPlainWord ? value : JSON.stringify(value);
}

function splice(text: string, { start, end }: Span, replacement: string): string {
  return text.slice(0, start) + replacement + text.slice(end);
}

function replaceNode(text: string, node: Node, value: unknown): string {
  const { start, end } = getSpan(node);

  // A block list may be indented no further than its key, which is not allowed for any other value.
  const isBlock = isCollection(node) && node.flow !== true;
  const [gap = ""] = /(?<=:)\s*$/.exec(text.slice(0, start)) ?? [];
  if (isBlock && gap !== "") return splice(text, { start: start - gap.length, end }, ` ${formatInline(value)}`);

  const isEmpty = start === end;
  if (!isEmpty) return splice(text, { start, end }, formatInline(value));

  const [before, after] = [text[start - 1] === " " ? "" : " ", text[end] === "#" ? " " : ""];
  return splice(text, { start, end }, before + formatInline(value) + after);
}

function appendItem(text: string, collection: Collection, key: string | number, value: unknown): string {
  const item = isMap(collection) ? `${key}: ${formatInline(value)}` : formatInline(value);
  const last = collection.items.at(-1);
  if (last === undefined) return splice(text, getSpan(collection), isMap(collection) ? `{ ${item} }` : `[${item}]`);

  const { end } = getSpan(last);
  if (collection.flow === true) return splice(text, { start: end, end }, `, ${item}`);

  const { start } = getSpan(collection);
  const indentation = " ".repeat(start - findLineStart(text, start));
  const lineEnd = findLineEnd(text, end);
  const lineBreak = text.includes("\r\n") ? "\r\n" : "\n";
  const marker = isMap(collection) ? "" : "- ";
  return splice(text, { start: lineEnd, end: lineEnd }, lineBreak + indentation + marker + item);
}

function removeItem(text: string, collection: Collection, index: number): string {
  const { items } = collection;
  if (items.length === 1) return replaceNode(text, collection, isMap(collection) ? {} : []);

  const { start, end } = getSpan(items[index]);
  const sharesLineWithDash = isMap(collection) && text.slice(findLineStart(text, start), start).includes("-");
  if (collection.flow !== true && !sharesLineWithDash) {
    const previousLineEnd = text.slice(0, findLineStart(text, start)).replace(/\r?\n$/, "").length;
    return splice(text, { start: previousLineEnd, end: findLineEnd(text, end) }, "");
  }

  const isLast = index === items.length - 1;
  const span = isLast ? { start: getSpan(items[index - 1]).end, end } : { start, end: getSpan(items[index + 1]).start };
  return splice(text, span, "");
}

/** The text of a node or a pair, without the comments and line breaks after it. */
function getSpan(item: unknown): Span {
  if (isPair(item)) return { start: getSpan(item.key).start, end: getSpan(item.value ?? item.key).end };

  const [start = 0, end = 0] = (item as Node).range ?? [];
  const isBlock = isCollection(item) && item.flow !== true;
  if (isBlock) return { start, end: getSpan(item.items.at(-1)).end };

  const isBlockScalar = isScalar(item) && item.type?.startsWith("BLOCK") === true;
  return { start, end: isBlockScalar ? end - 1 : end };
}

function findLineStart(text: string, offset: number): number {
  return text.lastIndexOf("\n", offset - 1) + 1;
}

function findLineEnd(text: string, offset: number): number {
  const from = text[offset - 1] === "\r" ? offset - 1 : offset;
  return from + text.slice(from).search(/\r?\n|$/);
}
