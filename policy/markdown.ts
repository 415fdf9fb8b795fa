// Text from a branch, such as a name or an error that quotes one, must not become markup, a link or a mention. A
// backslash does not stop GitHub or GitLab from finding a mention, so such text is shown as code.

import { escapeControlCharacters } from "../lib/util/escape";

const plainCharacters = /^[\w ,.:()/-]*$/;

/** What those characters can still form: emphasis, a link or an emoji. */
const markup = /\b_|_\b|www\.|:\/\/|\B:\w/i;

/** Returns text for the middle of a line: as it is if that is safe, and otherwise as code. */
export function formatText(text: string): string {
  return plainCharacters.test(text) && !markup.test(text) ? text : formatCode(text);
}

/** In a table, a pipe ends the cell even inside code. */
export function formatCell(text: string): string {
  return formatText(text).replace(/\\*\|/g, "\\|");
}

/** Returns a code span on one line. */
export function formatCode(text: string): string {
  const line = escapeControlCharacters(text.replace(/\s+/g, " ").trim());
  const quotes = createFence(line, 1);
  return line.includes("`") ? `${quotes} ${line} ${quotes}` : quotes + line + quotes;
}

export function formatCodeBlock(language: string, text: string): string {
  const fence = createFence(text, 3);
  return `${fence}${language}\n${text}\n${fence}`;
}

/** Returns more backticks than any run of them in the text. */
function createFence(text: string, minLength: number): string {
  const runs = [...text.matchAll(/`+/g)].map(([run]) => run.length + 1);
  return "`".repeat(Math.max(minLength, ...runs));
}
