import { readFileSync } from "fs";
import { defineConfig } from "vitepress";
import {
  buildSidebar,
  indexFile,
  keepLanguage,
  languages,
  resolveLink,
  slugifyHeading,
  toPagePath,
  toSourcePath,
} from "../links";
import { searchOptions, tokenize } from "../search";
import { uiStrings } from "../ui-strings";

// hack/site/command.ts copies the docs to .cache/pages and runs VitePress with this config from the site directory.
const repositoryUrl = process.env.SITE_SOURCES || undefined;

/** Points links at site pages or at the repository. A link that resolves to neither is rendered as plain text. */
function rewriteLinks(md) {
  md.core.ruler.push("rewrite-links", ({ tokens, env }) => {
    const source = env.frontmatter?.source ?? toSourcePath(env.relativePath);
    const resolve = (link) => resolveLink(source, link, repositoryUrl);

    for (const { children } of tokens) {
      const openLinks = [];
      for (const token of children ?? []) {
        if (token.type === "image") token.attrSet("src", resolve(token.attrGet("src")));
        if (token.type === "link_open") {
          const link = resolve(token.attrGet("href"));
          if (link === undefined) Object.assign(token, { tag: "span", attrs: null, type: "span_open" });
          else token.attrSet("href", keepLanguage(env.relativePath, link));
          openLinks.push(link);
        }
        if (token.type === "link_close" && openLinks.pop() === undefined) token.tag = "span";
      }
    }
  });
}

/** Removes line breaks within Chinese text, which would otherwise be rendered as spaces. */
function joinChineseLines(md) {
  const han = /\p{Script=Han}/u;
  const fullWidthPunctuation = /[\u3000-\u303f\uff00-\uffef]/;

  md.core.ruler.push("join-chinese-lines", ({ tokens }) => {
    for (const { children } of tokens) {
      for (const [index, token] of (children ?? []).entries()) {
        if (token.type !== "softbreak") continue;

        const before = children[index - 1]?.content.at(-1) ?? "";
        const after = children[index + 1]?.content.at(0) ?? "";
        const isBetweenHan = han.test(before) && han.test(after);
        const isNextToPunctuation = fullWidthPunctuation.test(before) || fullWidthPunctuation.test(after);
        if (isBetweenHan || isNextToPunctuation) Object.assign(token, { type: "text", content: "" });
      }
    }
  });
}

function buildLocale(language) {
  const { folder, documents } = languages[language];
  const index = documents + indexFile;
  const { label, lang, title, description, home, theme } = uiStrings[language];

  // The copy has no links to pages that were removed since the index was translated.
  const indexText = readFileSync(`.cache/pages/${toPagePath(index)}`, "utf8");

  // A topic opens when one of its pages is shown. A part with one topic lists its pages directly.
  const groups = buildSidebar(index, indexText).map(({ text, items: topics }) => ({
    text,
    items: topics.length === 1 ? topics[0].items : topics.map((topic) => ({ ...topic, collapsed: true })),
  }));
  const sidebar = [{ text: home, link: `/${folder}` }, ...groups];
  return { label, lang, title, description, themeConfig: { ...theme, sidebar } };
}

const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16" fill="#bf3989" stroke="#bf3989">
<path d="M8 3 3 12H13Z" fill="none"/><circle cx="8" cy="3" r="2.5"/><circle cx="3" cy="12" r="2.5"/><circle cx="13" cy="12" r="2.5"/></svg>`;

export default defineConfig({
  base: process.env.SITE_BASE || "/",
  srcDir: ".cache/pages",
  outDir: "dist",
  cacheDir: "node_modules/.vitepress",
  head: [["link", { rel: "icon", href: `data:image/svg+xml,${encodeURIComponent(icon)}` }]],
  locales: { root: buildLocale("en"), zh: buildLocale("zh") },
  themeConfig: {
    search: {
      provider: "local",
      options: {
        locales: { zh: { translations: uiStrings.zh.search } },
        miniSearch: { options: { tokenize }, searchOptions },
      },
    },
  },
  // Links to localhost refer to ports that the reader has forwarded.
  ignoreDeadLinks: "localhostLinks",
  markdown: {
    anchor: { slugify: slugifyHeading },
    config: (md) => {
      rewriteLinks(md);
      joinChineseLines(md);
    },
  },
});
