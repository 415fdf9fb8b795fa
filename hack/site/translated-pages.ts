// Which pages are translated, and where their translations are.

/** Of the reference, only the pages that decide whether a service works are translated. The contributors' pages are not. */
const translatedPages = /^docs\/(README|(tutorials|operations|runbooks)\/.+|reference\/(spring|clients))\.md$/;

/** A summary rather than a full translation. */
export const japaneseReadme = "README.ja.md";

/** Returns the English page that a file translates, or undefined if the file is not a translation. */
export function findEnglishSource(file: string): string | undefined {
  if (/^README\.[\w-]+\.md$/.test(file)) return "README.md";
  return /^docs\/zh\/.+\.md$/.test(file) ? file.replace("docs/zh/", "docs/") : undefined;
}

/** Returns the path of an English page's Chinese translation, or undefined if it is not to have one. */
export function findChinesePage(englishFile: string): string | undefined {
  if (englishFile === "README.md") return "README.zh-CN.md";
  return translatedPages.test(englishFile) ? englishFile.replace("docs/", "docs/zh/") : undefined;
}
