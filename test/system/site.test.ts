import { deepEqual, equal, ok } from "assert/strict";
import { spawn } from "child_process";
import { once } from "events";
import { existsSync, readFileSync, rmSync } from "fs";
import { join } from "path";
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { programDir } from "../../cli/project/paths";
import { openBrowser } from "../../hack/pictures/browser";
import { listSiteDocuments, siteOutputDir } from "../../hack/site/command";
import { languages, resolveLink } from "../../hack/site/links";
import { extractCodeSpans, parseTableRows } from "../support/docs/documents";

const { isInstalled } = require("../../cli/setup.js") as { isInstalled: (directory: string) => boolean };

const base = "/consul/";
const sources = "https://git.example.com/platform/consul/blob/main/";

// Serves the site under a base path, as a static host would, and tests it in a real browser.
describe("the documentation site in a real browser", function () {
  this.timeout(600_000);
  let browser: Browser | undefined;
  let url = "";
  let stopServer: () => Promise<unknown[]> = () => Promise.resolve([]);
  const paths = listSiteDocuments().map((file) => resolveLink("README.md", file, undefined)?.slice(1) ?? "");

  before(async function () {
    browser = await openBrowser();
    if (!browser) {
      console.log("      skipped: chromium is not on PATH (Debian: apt-get install chromium)");
      return this.skip();
    }

    rmSync(siteOutputDir, { recursive: true, force: true });
    const args = ["hack/run.js", "site", `--base=${base}`, `--sources=${sources}`, "--show", "--port=0"];
    const child = spawn(process.execPath, args, { cwd: programDir, stdio: ["ignore", "pipe", "pipe"] });
    stopServer = () => (
      child.kill("SIGINT"),
      child.exitCode === null ? once(child, "exit") : Promise.resolve([child.exitCode])
    );
    let stdout = "";
    let stderr = "";
    child.stderr.on("data", (text: Buffer) => (stderr += text.toString()));

    url = await new Promise<string>((resolve) => {
      child.stdout.on("data", (text: Buffer) => {
        stdout += text.toString();
        const [found] = /http:\S+/.exec(stdout) ?? [];
        if (found !== undefined) resolve(found);
      });
      child.on("exit", () => resolve(""));
    });

    if (url !== "") return;
    if (!isInstalled(join(programDir, "hack/site"))) {
      console.log("      skipped: the site's packages are not installed, and npm cannot reach a registry");
      return this.skip();
    }

    throw new Error(`npm run site failed:\n${stdout}${stderr}`);
  });

  after(async () => {
    await browser?.close();
    const [status] = await stopServer();
    if (url !== "") equal(status, 0, "the server exits with 0 on Ctrl-C");
  });

  /** On a busy host, the network can be idle while the browser is still parsing a long page. */
  async function loadPage(page: Page, path: string): Promise<void> {
    await page.goto(url + path, { waitUntil: "load" });
    await page.waitForLoadState("networkidle");
  }

  /** Opens a page. @returns the page and a list of problems that keeps growing while the page is open */
  async function openPage(
    path: string,
    options: BrowserContextOptions = {},
  ): Promise<{ page: Page; problems: string[] }> {
    ok(browser);
    const page = await browser.newPage({ viewport: { width: 1280, height: 900 }, ...options });
    const problems: string[] = [];
    page.on("console", (message) => void problems.push(`${page.url()}: ${message.text()}`));
    page.on("pageerror", (error) => void problems.push(`${page.url()}: ${error.message}`));

    page.on("request", (request) => {
      const from = request.url();
      if (!from.startsWith("data:") && !from.startsWith(url)) problems.push(`${page.url()}: ${from}`);
    });

    page.on("response", (response) => void (response.ok() || problems.push(`${page.url()}: ${response.url()} failed`)));
    await loadPage(page, path);
    return { page, problems };
  }

  it("serves every page to fit a phone screen, with no broken links, console output or external requests", async () => {
    const ids = new Map<string, readonly string[]>();
    const links: { from: string; to: string }[] = [];
    let wideTables = 0;
    const { page, problems } = await openPage("", {
      viewport: { width: 390, height: 844 },
      hasTouch: true,
      isMobile: true,
    });

    // This includes the copies of the English reference.
    const chinesePaths = paths.filter((path) => !path.startsWith("zh/")).map((path) => `zh/${path}`);

    for (const path of new Set([...paths, ...chinesePaths])) {
      await loadPage(page, path);
      ids.set(
        url + path,
        await page.evaluate<string[]>(`[...document.querySelectorAll("[id]")].map((node) => node.id)`),
      );
      const found = await page.evaluate<string[]>(`[...document.querySelectorAll("a[href]")].map((link) => link.href)`);
      links.push(...found.map((to) => ({ from: path, to: decodeURIComponent(to) })));

      deepEqual(await page.evaluate(measureOverflow), { widths: [390, 390], clipped: [] }, path);
      wideTables += await page.evaluate<number>(countWideTables);
    }

    ok(wideTables > 20, "tables that are wider than the page");
    deepEqual(problems, []);
    const dead = links.filter(({ to }) => {
      const [target = "", fragment = ""] = to.split("#");
      if (!to.startsWith(new URL(url).origin)) return !/^https?:/.test(to);
      const targetIds = ids.get(target);
      return targetIds === undefined || (fragment !== "" && !targetIds.includes(fragment));
    });

    deepEqual(dead, []);
    ok(links.filter(({ to }) => to.includes("#")).length > 500);

    for (const file of ["monitoring/rules.yaml", "docs/ram-policy.json", "hack/bench/results.md"]) {
      ok(
        links.some(({ to }) => to.startsWith(sources + file)),
        file,
      );
    }

    await page.close();
  });

  it("serves every page in both languages and switches between them", async () => {
    const english = paths.filter((path) => !path.startsWith("zh/"));
    deepEqual(
      english.filter(
        (path) => !existsSync(join(siteOutputDir, "zh", path.endsWith(".html") ? path : `${path}index.html`)),
      ),
      [],
    );

    const { page, problems } = await openPage("operations/dns.html");
    await page.hover(".VPNavBarTranslations");
    await page.getByRole("link", { name: "中文" }).click();
    await page.waitForURL(`${url}zh/operations/dns.html`);
    equal(await page.evaluate("document.documentElement.lang"), "zh-CN");

    await page.hover(".VPNavBarTranslations");
    await page.getByRole("link", { name: "English" }).click();
    await page.waitForURL(`${url}operations/dns.html`);
    deepEqual(problems, []);
    await page.close();
  });

  for (const { folder } of Object.values(languages)) {
    it(`lists every setting in ${folder}reference/settings.html`, async () => {
      const file = "docs/reference/settings.md";
      const expected = parseTableRows(readFileSync(join(programDir, file), "utf8")).flatMap(([key]) =>
        extractCodeSpans(key),
      );
      ok(expected.length > 120);

      const { page } = await openPage(`${folder}reference/settings.html`);
      deepEqual(
        await page.evaluate(`[...document.querySelectorAll("td:first-child > code")].map((code) => code.textContent)`),
        expected,
      );

      await page.close();
    });
  }

  for (const [folder, query, expected] of [
    ["", "rotate gossip key", "operations/rotate"],
    ["", "quorum lost", "runbooks/quorum-lost"],
    ["", "token leaked", "runbooks/token-leaked"],
    ["", "disk full", "runbooks/disk-full"],
    ["", "bad upgrade", "runbooks/bad-upgrade"],
    ["", "key deleted by accident", "runbooks/key-deleted"],
    ["", ".consul names failing", "runbooks/dns-failing"],
    ["", "certificate expired", "runbooks/certificate-expired"],
    ["", "up killed", "runbooks/up-interrupted"],
    ["", "node NotReady", "runbooks/node-not-ready"],
    ["", "region lost", "runbooks/region-lost"],
    ["zh/", "失去仲裁", "runbooks/quorum-lost"],
    ["zh/", "令牌泄露", "runbooks/token-leaked"],
    ["zh/", "磁盘满", "runbooks/disk-full"],
    ["zh/", "升级失败", "runbooks/bad-upgrade"],
    ["zh/", "误删", "runbooks/key-deleted"],
    ["zh/", "解析失败", "runbooks/dns-failing"],
    ["zh/", "up 被杀", "runbooks/up-interrupted"],
    ["zh/", "地域故障", "runbooks/region-lost"],
    ["zh/", "证书过期", "runbooks/certificate-expired"],
    ["zh/", "节点NotReady", "runbooks/node-not-ready"],
  ] as const) {
    it(`has ${folder}${expected} as the first result for "${query}"`, async () => {
      const { page, problems } = await openPage(folder);
      await page.locator(".DocSearch-Button").first().click();
      await page.locator(".search-input").fill(query);
      await page.locator("a.result").first().click();
      await page.waitForURL((to) => to.pathname !== base + folder);

      equal(new URL(page.url()).pathname, `${base}${folder}${expected}.html`);
      deepEqual(problems, []);
      await page.close();
    });
  }

  it("finds no page for contributors", async () => {
    const { page } = await openPage("");
    await page.locator(".DocSearch-Button").first().click();
    await page.locator(".search-input").fill("fault matrix");
    await page.locator("a.result").first().waitFor();

    equal(await page.locator('a.result[href*="/contributing/"]').count(), 0);
    await page.close();
  });

  /** Finds elements that overflow the right edge of the page and have no scrollable ancestor. */
  const measureOverflow = `(() => {
    const scrolls = (node) => node && (getComputedStyle(node).overflowX === "auto" || scrolls(node.parentElement));
    const clipped = [...document.querySelectorAll("main *")].filter(
      (node) => node.getBoundingClientRect().right > innerWidth + 1 && !scrolls(node),
    );
    const widths = [document.documentElement.scrollWidth, innerWidth];
    return { widths, clipped: clipped.map((node) => node.outerHTML.slice(0, 80)) };
  })()`;

  const countWideTables = `[...document.querySelectorAll("table")].filter((t) => t.scrollWidth > t.clientWidth).length`;

  it("follows the system color scheme and the theme switch, including in images", async () => {
    const backgroundColor = `getComputedStyle(document.body).backgroundColor`;
    const [light, dark] = [await openPage("", { colorScheme: "light" }), await openPage("", { colorScheme: "dark" })];
    const [lightColor, darkColor] = [
      await light.page.evaluate<string>(backgroundColor),
      await dark.page.evaluate<string>(backgroundColor),
    ];
    ok(lightColor !== darkColor);

    const picture = light.page.locator("main img").first();
    const before = await picture.screenshot();
    await light.page.locator(".VPSwitchAppearance").first().click();
    await light.page.waitForFunction(`${backgroundColor} === ${JSON.stringify(darkColor)}`);
    ok(!before.equals(await picture.screenshot()), "the image still has the light theme");
    deepEqual([...light.problems, ...dark.problems], []);

    await light.page.close();
    await dark.page.close();
  });
});
