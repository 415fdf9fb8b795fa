import type { Markish, PlotOptions } from "@observablehq/plot";
import { clusterNames } from "../bench/clusters";
import { getBucketMidpoint, Timeline } from "../bench/timeline";
import { cssColor, escapeXml, font, renderSvg } from "./svg";

// Charts of benchmark and drill results. Where the documentation has a Markdown table, the chart is drawn from that
// table, so that each number has a single source.

const width = 800;

export interface Chart {
  readonly title: string;
  readonly svg: string;
  /** The number of data points in the chart. */
  readonly points: number;
}

/** Renders an Observable Plot chart as a standalone SVG with a title and a background. */
async function renderChart(title: string, points: number, height: number, options: PlotOptions): Promise<Chart> {
  // Both libraries are typed against the DOM, whose types this project does not include.
  const { plot } = (await import("@observablehq/plot")) as unknown as {
    plot: (options: PlotOptions) => { readonly outerHTML: string };
  };
  const { parseHTML } = await import("linkedom");
  const { document } = parseHTML("<!doctype html><html><body></body></html>") as unknown as { document: never };

  const figure = plot({
    ...options,
    width: width - 32,
    height,
    document,
    style: { background: "none", color: cssColor("ink"), fontFamily: font, fontSize: "12px", overflow: "visible" },
  });

  const headingStyle = `font:600 14px ${font};fill:${cssColor("ink")}`;
  const heading = `<text x="16" y="28" style="${headingStyle}">${escapeXml(title)}</text>`;
  const body = figure.outerHTML.replace("<svg ", '<svg x="16" y="48" ');
  const svg = renderSvg({ width, height: height + 64, title, elements: [heading, body] });
  return { title, svg, points };
}

/** Returns the body rows of the first Markdown table whose header starts with the given cells. */
function findTableRows(markdown: string, ...headerPrefix: string[]): string[][] {
  for (const [table] of markdown.matchAll(/(?:^\|.*(?:\n|$))+/gm)) {
    const [header, , ...rows] = table.trim().split("\n").map(parseTableRow);
    if (headerPrefix.every((cell, i) => header?.[i] === cell)) return rows;
  }
  throw new Error(`found no Markdown table whose header starts with: ${headerPrefix.join(", ")}`);
}

function parseTableRow(line: string): string[] {
  const cells = line.split("|").slice(1, -1);
  return cells.map((cell) => cell.trim());
}

/** Extracts the numbers from a table cell such as "1.8 / 2.2 / 3.0 s". */
function parseNumbers(cell = ""): number[] {
  const withoutThousandsSeparators = cell.replace(/(\d),(\d)/g, "$1$2");
  return (withoutThousandsSeparators.match(/[\d.]+/g) ?? []).map(Number);
}

const clusterLabels = {
  "this program": "this program",
  "the Docker walk-through": "baseline: the Docker walk-through",
} as const;

/** Plots writes and lookups per second around a leader failure, with one panel per cluster. */
export async function plotLeaderFailure(timelines: readonly Timeline[]): Promise<Chart> {
  const Plot = await import("@observablehq/plot");
  const rows = timelines.flatMap((timeline) =>
    (["lookups", "writes"] as const).flatMap((kind) =>
      timeline[kind].map((rate, i) => ({
        cluster: clusterLabels[timeline.cluster],
        kind,
        run: `${kind} ${timeline.kill}`,
        second: getBucketMidpoint(i),
        rate,
      })),
    ),
  );

  const maxRate = Math.max(...rows.map(({ rate }) => rate));
  const color = ({ kind }: { kind: string }) => (kind === "writes" ? cssColor("pink") : cssColor("blue"));
  const channels = { x: "second", y: "rate", fy: "cluster", z: "run" } as const;
  const marks: Markish[] = [
    Plot.ruleY([0], { stroke: cssColor("frame") }),
    Plot.ruleX([0], { stroke: cssColor("amber"), strokeWidth: 1.5 }),
    Plot.line(rows, { ...channels, stroke: color, strokeWidth: 1, strokeOpacity: 0.8 }),
    Plot.dot(rows, { ...channels, fill: color, r: 1.6 }),
    Plot.text(
      clusterNames.map((name) => clusterLabels[name]),
      {
        fy: (label: string) => label,
        text: (label: string) => label,
        frameAnchor: "top-right",
        dy: -16,
        fontWeight: 600,
      },
    ),
    Plot.text([clusterLabels["this program"]], {
      fy: (label: string) => label,
      x: 0,
      y: maxRate,
      text: () => "leader killed",
      textAnchor: "start",
      dx: 6,
      dy: -6,
      fill: cssColor("amber"),
    }),
  ];

  return renderChart(
    "Responses per second at an agent: DNS lookups (blue) and writes (pink), in three leader failures",
    rows.length,
    400,
    {
      marginLeft: 52,
      marginBottom: 40,
      marginTop: 24,
      marginRight: 8,
      x: { label: "seconds since the leader was killed", labelAnchor: "center", labelArrow: "none" },
      y: {
        label: "responses per second",
        labelAnchor: "center",
        labelArrow: "none",
        grid: true,
        domain: [0, maxRate],
        ticks: 4,
      },
      fy: { axis: null, domain: clusterNames.map((name) => clusterLabels[name]), padding: 0.22 },
      marks,
    },
  );
}

/**
 * Plots the longest write gap of each operation and of a leader failure.
 * @param figures the contents of docs/contributing/measurements.md
 * @param results the contents of hack/bench/results.md
 */
export async function plotWriteGaps(figures: string, results: string): Promise<Chart> {
  const Plot = await import("@observablehq/plot");
  const operations = findTableRows(figures, "operation", "longest time without a write");
  const failover = findTableRows(results, "minimum / median / maximum");
  const [, programCell, baselineCell] = failover.find(([label]) => label?.startsWith("leader killed")) ?? [];
  const parseMedian = (cell?: string) => parseNumbers(cell)[1] ?? NaN;

  const rows = operations.map(([label = "", gap]) => ({
    label,
    gap: parseNumbers(gap)[0] ?? NaN,
    color: cssColor("blue"),
  }));
  rows.push(
    { label: "leader killed", gap: parseMedian(programCell), color: cssColor("blue") },
    { label: "leader killed (baseline)", gap: parseMedian(baselineCell), color: cssColor("pink") },
  );

  return renderChart(
    "Longest write gap: each operation under load, and a leader failure (median)",
    rows.length,
    rows.length * 28 + 44,
    {
      marginLeft: 200,
      marginBottom: 40,
      marginTop: 4,
      marginRight: 50,
      x: {
        label: "seconds (square-root scale)",
        labelAnchor: "center",
        labelArrow: "none",
        type: "sqrt",
        grid: true,
        ticks: [0, 0.1, 0.5, 1, 2, 5, 10],
        tickFormat: String,
      },
      y: { label: null, domain: rows.map(({ label }) => label) },
      marks: [
        Plot.barX(rows, { y: "label", x: "gap", fill: "color", insetTop: 5, insetBottom: 5 }),
        Plot.dot(rows, { y: "label", x: "gap", fill: "color", r: 4 }),
        Plot.text(rows, {
          y: "label",
          x: "gap",
          text: ({ gap }: { gap: number }) => `${gap} s`,
          textAnchor: "start",
          dx: 8,
        }),
      ],
    },
  );
}

/** Plots the time until every agent sees a new service against the number of agents. */
export async function plotServicePropagation(results: string): Promise<Chart> {
  const Plot = await import("@observablehq/plot");
  const rows = findTableRows(results, "agents").map(([agents, services, milliseconds]) => {
    const [min = NaN, median = NaN, max = NaN] = parseNumbers(milliseconds);
    return { agents: Number(agents), services: services ?? "", min, median, max };
  });

  const serviceCounts = [...new Set(rows.map((row) => row.services))];
  const palette = [cssColor("blue"), cssColor("green"), cssColor("pink")];
  const color = (row: { services: string }) => palette[serviceCounts.indexOf(row.services) % palette.length] ?? "";
  // Offset the series horizontally, so that points with the same number of agents do not overlap.
  const x = (row: { agents: number; services: string }) => row.agents + (serviceCounts.indexOf(row.services) - 1) * 0.6;
  const maxAgents = Math.max(...rows.map((row) => row.agents));
  const rightmostRows = rows.filter(({ agents }) => agents === maxAgents);

  return renderChart("Time until every agent sees a new service: median and range of ten runs", rows.length, 300, {
    marginLeft: 68,
    marginBottom: 40,
    marginRight: 120,
    x: {
      label: "agents",
      labelAnchor: "center",
      labelArrow: "none",
      ticks: [...new Set(rows.map(({ agents }) => agents))],
      domain: [0, 52],
    },
    y: { label: "milliseconds", labelAnchor: "center", labelArrow: "none", grid: true, zero: true },
    marks: [
      Plot.ruleY([0], { stroke: cssColor("frame") }),
      Plot.ruleX(rows, { x, y1: "min", y2: "max", stroke: color }),
      Plot.line(rows, { x, y: "median", z: "services", stroke: color }),
      Plot.dot(rows, { x, y: "median", fill: color, r: 4 }),
      ...rightmostRows.map((row, i) =>
        Plot.text([row], {
          x: () => 52,
          y: "median",
          dy: (i - 1) * 16,
          text: () => `${row.services} services`,
          fill: color(row),
          textAnchor: "start",
          dx: 8,
        }),
      ),
    ],
  });
}

/** Plots durations in seconds, with one row per series and one dot per sample. */
export async function plotDurations(
  title: string,
  series: Readonly<Record<string, readonly number[]>>,
): Promise<Chart> {
  const Plot = await import("@observablehq/plot");
  const labels = Object.keys(series);
  const palette = [cssColor("blue"), cssColor("pink"), cssColor("green")];
  const rows = Object.entries(series).flatMap(([label, values]) =>
    values.map((seconds) => ({ label, seconds, color: palette[labels.indexOf(label) % palette.length] ?? "" })),
  );

  return renderChart(title, rows.length, labels.length * 44 + 48, {
    marginLeft: 230,
    marginBottom: 40,
    marginTop: 4,
    marginRight: 16,
    x: { label: "seconds", labelAnchor: "center", labelArrow: "none", grid: true, zero: true, nice: true },
    y: { label: null, domain: labels },
    marks: [
      Plot.ruleX([0], { stroke: cssColor("frame") }),
      Plot.dot(rows, { x: "seconds", y: "label", fill: "color", fillOpacity: 0.6, r: 5 }),
    ],
  });
}

/** Plots the percentage of failed requests, with one row per request kind and location, colored by location. */
export async function plotFailureRates(
  title: string,
  rows: readonly { readonly kind: string; readonly place: string; readonly failed: number; readonly total: number }[],
): Promise<Chart> {
  const Plot = await import("@observablehq/plot");
  const places = [...new Set(rows.map(({ place }) => place))];
  const palette = [cssColor("pink"), cssColor("blue"), cssColor("green")];
  const rates = rows.map(({ kind, place, failed, total }) => ({
    label: `${kind}, ${place}`,
    percent: (100 * failed) / total,
    color: palette[places.indexOf(place) % palette.length] ?? "",
    caption: `${failed} of ${total}`,
  }));

  return renderChart(title, rates.length, rates.length * 30 + 48, {
    marginLeft: 260,
    marginBottom: 40,
    marginTop: 4,
    marginRight: 110,
    x: { label: "failed requests (%)", labelAnchor: "center", labelArrow: "none", grid: true, zero: true, nice: true },
    y: { label: null, domain: rates.map(({ label }) => label) },
    marks: [
      Plot.ruleX([0], { stroke: cssColor("frame") }),
      Plot.dot(rates, { x: "percent", y: "label", fill: "color", r: 5 }),
      Plot.text(rates, { x: "percent", y: "label", text: "caption", textAnchor: "start", dx: 10 }),
    ],
  });
}
