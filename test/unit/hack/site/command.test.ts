import { deepEqual, equal, match, ok } from "assert/strict";
import { command, listSiteDocuments } from "../../../../hack/site/command";
import { buildSidebar, languages, resolveLink, toPagePath, toSourcePath } from "../../../../hack/site/links";
import { uiStrings } from "../../../../hack/site/ui-strings";
import { readProjectFile } from "../../../support/project-files";
import { runCommand } from "../../../support/run-command";

// These tests do not need the site's npm packages. test/system/site.test.ts tests the built site.
describe("the documentation site", () => {
  it("has a page for every document and every README that is a home page", () => {
    const files = listSiteDocuments();

    ok(files.length > 40);
    for (const file of files) equal(toSourcePath(toPagePath(file) ?? ""), file);
  });

  it("has no page for other files", () => {
    for (const file of ["README.ja.md", "CHANGELOG.md", "docs/ram-policy.json", "docs", "examples/README.md"]) {
      equal(toPagePath(file), undefined, file);
    }
  });

  it("rewrites links to pages and pictures, and keeps anchors and external links", () => {
    for (const [file, link, expected] of [
      ["README.md", "docs/dns.md", "/dns.html"],
      ["README.md", "README.zh-CN.md", "/zh/"],
      ["docs/dns.md", "facts/consul.md#versions", "/facts/consul.html#versions"],
      ["docs/facts/consul.md", "../../README.md", "/"],
      ["docs/zh/dns.md", "../pictures/a.zh-CN.svg", "/pictures/a.zh-CN.svg"],
      ["docs/zh/dns.md", "design.md", "/zh/design.html"],
      ["docs/dns.md", "#here", "#here"],
      ["docs/dns.md", "https://example.com/x.md", "https://example.com/x.md"],
    ] as const) {
      equal(resolveLink(file, link, undefined), expected);
    }
  });

  it("links other files to the repository, or drops the link if the repository URL is unknown", () => {
    const url = "https://git.example.com/a/b/blob/main";

    equal(resolveLink("docs/zh/dns.md", "../../examples/", url), `${url}/examples`);
    equal(resolveLink("docs/dns.md", "ram-policy.json", `${url}/`), `${url}/docs/ram-policy.json`);
    equal(resolveLink("README.md", "hack/bench/results.md#a", url), `${url}/hack/bench/results.md#a`);
    equal(resolveLink("docs/dns.md", "../cli/bin.js", undefined), undefined);
  });

  for (const [language, { readme, documents }] of Object.entries(languages)) {
    it(`lists every page in the sidebar built from ${readme}`, () => {
      const groups = buildSidebar(readme, readProjectFile(readme));
      equal(groups.length, 4);
      ok(groups.every(({ text }) => text.length > 1));

      const sidebarLinks = groups.flatMap(({ items }) => items.map(({ link }) => link));
      const pageLinks = listSiteDocuments()
        .filter((file) => file.startsWith(documents) && (language === "zh" || !file.startsWith("docs/zh/")))
        .map((file) => resolveLink(readme, file, undefined));
      deepEqual(
        pageLinks.filter((link) => !sidebarLinks.includes(link ?? "")),
        [],
      );
    });
  }

  it("rejects an invalid --base or --port", async () => {
    for (const [args, error] of [
      [["--base", "consul"], /^site: .*--base.* 'consul' is invalid\. Expected a path that starts and ends with \//],
      [["--port", "x"], /^site: .*--port.* 'x' is invalid\. Expected a port/],
    ] as const) {
      let stderr = "";
      const exitCode = await runCommand(command, args, ok, (text) => void (stderr += text));

      equal(exitCode, 2);
      match(stderr, error);
    }
  });

  it("has the theme's UI strings in both languages", () => {
    deepEqual(Object.keys(uiStrings).sort(), Object.keys(languages).sort());
    for (const key of Object.keys(uiStrings.en.theme)) ok(key in uiStrings.zh.theme, key);
  });
});
