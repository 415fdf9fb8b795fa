import { deepEqual, equal, match, ok } from "assert/strict";
import { command, listSiteDocuments, preparePage } from "../../../../hack/site/command";
import {
  buildSidebar,
  indexFile,
  keepLanguage,
  languages,
  resolveLink,
  toPagePath,
  toSourcePath,
} from "../../../../hack/site/links";

import { isSearchable } from "../../../../hack/site/search";
import { stampRevision } from "../../../../hack/site/translations";
import { uiStrings } from "../../../../hack/site/ui-strings";
import { readProjectFile } from "../../../support/project/project-files";
import { runCommand } from "../../../support/cli/run-command";

// These tests do not need the site's npm packages. test/system/site.test.ts tests the built site.
describe("the documentation site", () => {
  it("has a page for every document and every README that is a home page", () => {
    const files = listSiteDocuments();

    ok(files.length > 40);
    for (const file of files) equal(toSourcePath(toPagePath(file) ?? ""), file);
  });

  it("has no page for other files", () => {
    for (const file of ["CHANGELOG.md", "docs/ram-policy.json", "docs", "examples/README.md"]) {
      equal(toPagePath(file), undefined, file);
    }
  });

  it("rewrites links to pages and pictures, and keeps anchors and external links", () => {
    for (const [file, link, expected] of [
      ["README.md", "docs/operations/dns.md", "/operations/dns.html"],
      ["README.md", "README.zh-CN.md", "/zh/"],
      ["README.md", "README.ja.md", "/ja.html"],
      ["README.zh-CN.md", "docs/zh/README.md", "/zh/manual.html"],
      ["docs/operations/dns.md", "../runbooks/README.md#by-alert", "/runbooks/#by-alert"],
      ["docs/contributing/assumptions/consul.md", "../../../README.md", "/"],
      ["docs/zh/operations/dns.md", "../../pictures/a.zh-CN.svg", "/pictures/a.zh-CN.svg"],
      ["docs/zh/operations/dns.md", "logs.md", "/zh/operations/logs.html"],
      ["docs/operations/dns.md", "#here", "#here"],
      ["docs/operations/dns.md", "https://example.com/x.md", "https://example.com/x.md"],
    ] as const) {
      equal(resolveLink(file, link, undefined), expected);
    }
  });

  it("links other files to the repository, or drops the link if the repository URL is unknown", () => {
    const url = "https://git.example.com/a/b/blob/main";

    equal(resolveLink("docs/zh/operations/dns.md", "../../../examples/", url), `${url}/examples`);
    equal(resolveLink("docs/operations/dns.md", "../ram-policy.json", `${url}/`), `${url}/docs/ram-policy.json`);
    equal(resolveLink("README.md", "hack/bench/results.md#a", url), `${url}/hack/bench/results.md#a`);
    equal(resolveLink("docs/operations/dns.md", "../../cli/bin.js", undefined), undefined);
  });

  it("lists every page for operators once, in four parts, in the sidebar", () => {
    const index = languages.en.documents + indexFile;
    const parts = buildSidebar(index, readProjectFile(index));
    equal(parts.length, 4);

    const sidebarLinks = parts.flatMap(({ items }) => items).flatMap(({ items }) => items.map(({ link }) => link));
    const pageLinks = listSiteDocuments()
      .filter((file) => /^docs\/(?!zh\/|contributing\/|README\.md)/.test(file))
      .map((file) => resolveLink("README.md", file, undefined));
    deepEqual(sidebarLinks.sort(), pageLinks.sort());
  });

  it("marks a translation as stale only if its English page has changed", () => {
    const [file, englishFile] = ["docs/zh/runbooks/drift.md", "docs/runbooks/drift.md"];
    const current = stampRevision("# 甲\n\n乙\n", englishFile, readProjectFile(englishFile));
    const stale = stampRevision(current, englishFile, "an earlier text");

    equal(preparePage(file, current), current);
    match(preparePage(file, stale), /^# 甲\n\n> 本页译文已过期.*\(\.\.\/\.\.\/runbooks\/drift\.md\).*\n\n乙$/m);
  });

  it("turns a translation's links to removed pages and headings into text", () => {
    const links = "[甲](removed.md) [乙](../../reference/cli.md#removed) [丙](../../reference/cli.md#init)";

    equal(preparePage("docs/zh/runbooks/drift.md", links), "甲 乙 [丙](../../reference/cli.md#init)");
  });

  it("leaves the contributors' pages, the index and the Japanese summary out of the search", () => {
    const hidden = listSiteDocuments().filter((file) => !isSearchable(file));

    ok(hidden.includes("docs/contributing/assumptions/consul.md"));
    deepEqual(
      hidden.filter((file) => !file.startsWith("docs/contributing/")),
      ["README.ja.md", "docs/README.md", "docs/zh/README.md"],
    );
  });

  it("keeps readers of a Chinese page on the Chinese site when they open the reference", () => {
    equal(keepLanguage("zh/index.md", "/reference/cli.html#init"), "/zh/reference/cli.html#init");
    equal(keepLanguage("zh/index.md", "/reference/clients.html#locks"), "/reference/clients.html#locks");
    equal(keepLanguage("zh/index.md", "/"), "/");
    equal(keepLanguage("index.md", "/reference/cli.html"), "/reference/cli.html");
  });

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
