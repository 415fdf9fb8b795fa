// SVG helpers. Every image has its own background and follows the reader's light or dark color scheme, so it is legible
// on any page, including GitHub, which embeds images without a style sheet.

/** Each color as [light scheme, dark scheme]. The keys are the names of the CSS variables in the generated images. */
const palette = {
  ground: ["#ffffff", "#0d1117"],
  frame: ["#d1d9e0", "#3d444d"],
  ink: ["#1f2328", "#f0f6fc"],
  soft: ["#59636e", "#9198a1"],
  area: ["#f6f8fa", "#151b23"],
  blue: ["#0969da", "#4493f8"],
  "blue-area": ["#ddf4ff", "#121d2f"],
  pink: ["#bf3989", "#db61a2"],
  "pink-area": ["#ffeff7", "#2a1424"],
  green: ["#1a7f37", "#3fb950"],
  "green-area": ["#dafbe1", "#12261e"],
  amber: ["#9a6700", "#d29922"],
} as const;
export type Color = keyof typeof palette;

/** Renders the CSS that defines a variable for each color, in both schemes, on the elements that match `selector`. */
export function renderColorStyles(selector: string): string {
  const renderVariables = (scheme: 0 | 1) =>
    Object.entries(palette)
      .map(([name, values]) => `--${name}:${values[scheme]}`)
      .join(";");

  const light = `${selector}{${renderVariables(0)};color-scheme:light dark}`;
  const dark = `@media(prefers-color-scheme:dark){${selector}{${renderVariables(1)}}}`;
  return light + dark;
}

/** Returns the CSS expression for a palette color. */
export function cssColor(color: Color): string {
  return `var(--${color})`;
}

export const font = "system-ui,-apple-system,'Segoe UI','Noto Sans','Noto Sans CJK SC','PingFang SC',sans-serif";

const xmlEntities: Readonly<Record<string, string>> = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;" };

export function escapeXml(text: string): string {
  return text.replace(/[&<>"]/g, (character) => xmlEntities[character] ?? "");
}

export interface SvgDocument {
  readonly width: number;
  readonly height: number;
  /** Alternative text for screen readers. */
  readonly title: string;
  /** CSS rules in addition to the color variables. */
  readonly css?: string;
  /** The contents of the `<defs>` element. */
  readonly defs?: string;
  readonly elements: readonly string[];
}

/** Renders a complete SVG file, with the color variables and a framed background. */
export function renderSvg({ width, height, title, css = "", defs, elements }: SvgDocument): string {
  const size = `viewBox="0 0 ${width} ${height}" width="${width}" height="${height}"`;
  const lines = [
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} role="img">`,
    `<title>${escapeXml(title)}</title>`,
    `<style>${renderColorStyles("svg")}${css}</style>`,
  ];
  if (defs !== undefined) lines.push(`<defs>${defs}</defs>`);

  const background =
    `<rect x="0.5" y="0.5" width="${width - 1}" height="${height - 1}" rx="8" ` +
    `style="fill:${cssColor("ground")};stroke:${cssColor("frame")}"/>`;
  return [...lines, background, ...elements, "</svg>\n"].join("\n");
}

export interface TextStyle {
  readonly size?: number;
  readonly color?: Color;
  readonly anchor?: "start" | "middle" | "end";
  readonly bold?: boolean;
  readonly code?: boolean;
  /** Outlines the text in the background color, so that it stays legible on top of lines. */
  readonly halo?: boolean;
}

export interface BoxStyle {
  readonly fill?: Color;
  readonly stroke?: Color;
  readonly dashed?: boolean;
}

export interface LineStyle {
  readonly color?: Color;
  readonly arrowheads?: "none" | "end" | "both";
  readonly dashed?: boolean;
}

/** A diagram of boxes, lines and text. All lengths are in pixels. */
export class Diagram {
  private readonly elements: string[] = [];

  /** @param title alternative text for screen readers */
  constructor(
    private readonly width: number,
    private readonly height: number,
    private readonly title: string,
  ) {}

  box(x: number, y: number, width: number, height: number, style: BoxStyle = {}): void {
    const { fill = "area", stroke = "frame" } = style;
    const css = `fill:${cssColor(fill)};stroke:${cssColor(stroke)}`;
    const dashes = style.dashed ? ' stroke-dasharray="4 4"' : "";
    this.elements.push(`<rect x="${x}" y="${y}" width="${width}" height="${height}" rx="6" style="${css}"${dashes}/>`);
  }

  /** @param y the position of the text's baseline */
  text(x: number, y: number, text: string, style: TextStyle = {}): void {
    const { size = 13, color = "ink", anchor = "start" } = style;
    let css = `fill:${cssColor(color)};font-size:${size}px`;
    if (style.code) css += ";font-family:ui-monospace,'DejaVu Sans Mono',monospace";
    if (style.bold) css += ";font-weight:600";

    const halo = style.halo ? ' class="halo"' : "";
    this.elements.push(
      `<text${halo} x="${x}" y="${y}" text-anchor="${anchor}" style="${css}">${escapeXml(text)}</text>`,
    );
  }

  /** @param pathData SVG path commands, such as "M0,0H10V5" */
  path(pathData: string, { color = "soft", arrowheads = "end", dashed = false }: LineStyle = {}): void {
    let attributes = `d="${pathData}" style="fill:none;stroke:${cssColor(color)};stroke-width:1.5"`;
    if (dashed) attributes += ' stroke-dasharray="5 4"';
    if (arrowheads === "both") attributes += ` marker-start="url(#head-${color})"`;
    if (arrowheads !== "none") attributes += ` marker-end="url(#head-${color})"`;
    this.elements.push(`<path ${attributes}/>`);
  }

  toString(): string {
    const arrowColors = (["soft", "blue", "pink", "green", "amber"] as const).filter((color) =>
      this.elements.some((element) => element.includes(`#head-${color})`)),
    );
    return renderSvg({
      width: this.width,
      height: this.height,
      title: this.title,
      css: `text{font-family:${font}}.halo{paint-order:stroke;stroke:${cssColor("ground")};stroke-width:6px}`,
      defs: arrowColors.map(renderArrowhead).join(""),
      elements: this.elements,
    });
  }
}

function renderArrowhead(color: Color): string {
  return (
    `<marker id="head-${color}" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" ` +
    `orient="auto-start-reverse"><path d="M0,0L8,4L0,8Z" style="fill:${cssColor(color)}"/></marker>`
  );
}
