import { escapeControlCharacters } from "./escape";

const maxNamesInMessage = 25;

/** Joins names for a message, and abbreviates a long list. */
export function formatNames(names: readonly string[]): string {
  const shown = escapeControlCharacters(names.slice(0, maxNamesInMessage).join(", "));
  return names.length > maxNamesInMessage ? `${shown} and ${names.length - maxNamesInMessage} more` : shown;
}
