import { mkdirSync, writeFileSync } from "fs";
import { dirname } from "path";
import type { Chart } from "./pictures/plots";
import { cssColor, escapeXml, font, renderColorStyles } from "./pictures/svg";

/** A heading, followed by Markdown paragraphs and tables, followed by plots. */
export interface ReportSection {
  readonly title: string;
  readonly markdown: string;
  readonly plots: readonly Chart[];
}

const stylesheet = [
  renderColorStyles(":root"),
  `body{margin:2rem auto;max-width:64rem;padding:0 1rem;` +
    `background:${cssColor("ground")};color:${cssColor("ink")};font:15px/1.5 ${font}}`,
  `table{border-collapse:collapse;margin:1rem 0;display:block;overflow-x:auto}`,
  `th,td{border:1px solid ${cssColor("frame")};padding:.3rem .7rem;text-align:left}th{background:${cssColor("area")}}`,
  `figure{margin:1rem 0}figure>svg{max-width:100%;height:auto}`,
].join("\n");

/** Renders Markdown tables and paragraphs. No other syntax is supported. */
function renderMarkdown(markdown: string): string {
  return markdown
    .split(/\n{2,}/)
    .map((block) => block.trim())
    .filter((block) => block !== "")
    .map((block) => (block.startsWith("|") ? renderTable(block) : `<p>${escapeXml(block)}</p>`))
    .join("\n");
}

function renderTable(block: string): string {
  // The second line is the delimiter row.
  const [header = [], , ...rows] = block.split("\n").map((line) => line.split("|").slice(1, -1));
  const renderRow = (cells: readonly string[], tag: "th" | "td") =>
    `<tr>${cells.map((cell) => `<${tag}>${escapeXml(cell.trim())}</${tag}>`).join("")}</tr>`;

  const lines = [renderRow(header, "th"), ...rows.map((cells) => renderRow(cells, "td"))];
  return `<table>\n${lines.join("\n")}\n</table>`;
}

function renderSection({ title, markdown, plots }: ReportSection): string {
  const figures = plots.map(({ svg, points }) => `<figure data-points="${points}">\n${svg}</figure>`);
  return [`<h2>${escapeXml(title)}</h2>`, renderMarkdown(markdown), ...figures].join("\n");
}

/** Renders a self-contained HTML page with light and dark themes. */
function renderReport(title: string, sections: readonly ReportSection[]): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<link rel="icon" href="data:,">
<title>${escapeXml(title)}</title>
<style>
${stylesheet}
</style>
</head>
<body>
<h1>${escapeXml(title)}</h1>
${sections.map(renderSection).join("\n")}
</body>
</html>
`;
}

/** Writes an HTML report, replacing any previous one. */
export function writeReport(file: string, title: string, sections: readonly ReportSection[]): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, renderReport(title, sections));
}
