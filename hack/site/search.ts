// Options for MiniSearch, the site's search engine. VitePress serializes `tokenize` and `boostDocument` and runs them in
// the browser, so they must not refer to anything outside themselves.
import { japaneseReadme } from "./translated-pages";

/** The search is for operators. It leaves out the contributors' pages, and those that only summarize or list others. */
export function isSearchable(file: string): boolean {
  return file !== japaneseReadme && !/^docs\/(contributing\/|(zh\/)?README\.md$)/.test(file);
}

/**
 * Splits text into search terms. Chinese has no spaces, so it is split into overlapping pairs of characters. A dictionary
 * would split the same word differently in a query and in a sentence, and differently in each browser.
 */
export function tokenize(text: string): string[] {
  const runs = text.match(/\p{Script=Han}+|(?:(?!\p{Script=Han})[\p{L}\p{N}])+/gu) ?? [];

  return runs.flatMap((run) => {
    if (run.length === 1 || !/\p{Script=Han}/u.test(run)) return [run];
    return Array.from({ length: run.length - 1 }, (_, start) => run.slice(start, start + 2));
  });
}

export const searchOptions = {
  /**
   * Each section is a document, and `titles` are the headings above it. A search for a symptom should lead to the top of
   * its runbook, rather than to a page that mentions it or to a destructive step in the middle.
   */
  boostDocument: (id: string, _term: string, { titles }: { titles: readonly string[] }): number => {
    if (titles.length > 0) return 1;
    return id.includes("/runbooks/") ? 5 : 3;
  },
};
