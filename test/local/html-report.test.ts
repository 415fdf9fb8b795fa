import { deepEqual, equal, ok } from "assert/strict";
import { execFile } from "child_process";
import { existsSync, readFileSync, rmSync } from "fs";
import { join } from "path";
import type { Browser } from "playwright-core";
import { promisify } from "util";
import { programDir } from "../../cli/project/paths";
import type { Timeline } from "../../hack/bench/timeline";
import { writeReport } from "../../hack/html-report";
import { openBrowser } from "../../hack/pictures/browser";
import {
  Chart,
  plotDurations,
  plotFailureRates,
  plotLeaderFailure,
  plotServicePropagation,
  plotWriteGaps,
} from "../../hack/pictures/plots";
import { useTempDir } from "../support/runner/temp-dir";

const read = (file: string) => readFileSync(join(programDir, file), "utf8");

/** Renders one plot of each kind, from the committed benchmark data. */
async function renderAllPlots(): Promise<Chart[]> {
  const timelines = JSON.parse(read("hack/bench/data/timeline.json")) as Timeline[];
  return [
    await plotLeaderFailure(timelines),
    await plotWriteGaps(read("docs/contributing/measurements.md"), read("hack/bench/results.md")),
    await plotServicePropagation(read("hack/bench/results.md")),
    await plotDurations("each time", { one: [1, 2.5, 3], other: [0.1, 9] }),
    await plotFailureRates("failed", [
      { kind: "DNS", place: "at the agents", failed: 0, total: 100 },
      { kind: "HTTP", place: "at the servers", failed: 7, total: 100 },
    ]),
  ];
}

describe("the HTML report, in a real browser", function () {
  this.timeout(300_000);
  const directory = useTempDir();
  let browser: Browser | undefined;

  before(async function () {
    browser = await openBrowser();
    if (browser) return;
    console.log("      skipped: chromium is not on PATH (Debian: apt-get install chromium)");
    this.skip();
  });
  after(() => browser?.close());

  /** Opens a page. @returns its errors and external requests, measurements of its figures, and its background colour */
  async function inspectPage(file: string, colorScheme: "light" | "dark") {
    ok(browser);
    const page = await browser.newPage({ colorScheme, viewport: { width: 1100, height: 900 } });
    const problems: string[] = [];
    page.on("console", (message) => void (message.type() === "error" && problems.push(message.text())));
    page.on("pageerror", (error) => void problems.push(error.message));
    page.on("request", (request) => void (/^(file|data):/.test(request.url()) || problems.push(request.url())));

    await page.goto(`file://${file}`);
    const figures = await page.evaluate<{ expected: number; visible: number; outside: string[] }[]>(measureFigures);
    const background = await page.evaluate<string>("getComputedStyle(document.body).backgroundColor");
    await page.close();
    return { problems, figures, background };
  }

  /** Runs in the page. For each figure: the expected and visible number of points, and any text outside the SVG. */
  const measureFigures = `[...document.querySelectorAll("figure")].map((figure) => {
    const frame = figure.querySelector("svg").getBoundingClientRect();
    const isInside = ({ left, right, top, bottom }) =>
      left >= frame.left && right <= frame.right && top >= frame.top && bottom <= frame.bottom;
    return {
      expected: Number(figure.dataset.points),
      visible: [...figure.querySelectorAll("circle")].filter((dot) => isInside(dot.getBoundingClientRect())).length,
      outside: [...figure.querySelectorAll("text")]
        .filter((label) => !isInside(label.getBoundingClientRect())).map((label) => label.textContent),
    };
  })`;

  it("renders all points and labels in light and dark mode, without errors or external requests", async () => {
    const file = join(directory, "report.html");
    const plots = await renderAllPlots();
    writeReport(file, "A <report>", [
      { title: "one", markdown: "words & more\n\n| a | b |\n| --- | --- |\n| 1 | 2 |", plots },
    ]);

    const backgrounds = [];
    for (const scheme of ["light", "dark"] as const) {
      const { problems, figures, background } = await inspectPage(file, scheme);
      deepEqual(problems, []);
      deepEqual(
        figures,
        plots.map(({ points }) => ({ expected: points, visible: points, outside: [] })),
      );
      backgrounds.push(background);
    }
    ok(backgrounds[0] !== backgrounds[1], "both colour schemes have the same background");
  });

  it("is written by a drill, with its plots", async () => {
    const file = join(programDir, ".local/drill.html");
    rmSync(file, { force: true });
    const args = ["hack/run.js", "drill", "accident"];

    // Exit code 1 (a violated guarantee) is accepted here. faults.test.ts checks the guarantees.
    let drillErrors = "";
    await promisify(execFile)(process.execPath, args, { cwd: programDir }).catch((error: unknown) => {
      const { code, stderr } = error as { code: number; stderr: string };
      equal(code, 1, stderr);
      drillErrors = stderr;
    });

    ok(existsSync(file), drillErrors);
    const { problems, figures } = await inspectPage(file, "light");
    deepEqual(problems, []);
    deepEqual(figures, [{ expected: 3 * 2, visible: 3 * 2, outside: [] }]);
  });
});
