import { Terminal } from "@xterm/headless";
import { spawn } from "child_process";
import { mkdtempSync, rmSync } from "fs";
import { homedir, tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { loopbackConfig } from "../../cli/local-cluster/supervisor";
import { programDir } from "../../cli/project/paths";
import { Color, cssColor, escapeXml, renderSvg } from "./svg";

const columns = 112;
const rows = 30;
const framesPerSecond = 4;
/** How long the animation pauses on the cluster summary, so that it can be read. */
const summaryPauseSeconds = 6;
/** How long the last frame stays before the animation loops. */
const endPauseSeconds = 2;
/** Text in the summary that `npm start` prints when the cluster is ready. */
const readyMarker = "Press Ctrl-C to stop";

/** Terminal output and its time since the start of the recording, as in asciicast v2. */
type OutputEvent = readonly [seconds: number, text: string];

interface Frame {
  readonly seconds: number;
  /** Each terminal line as SVG `<tspan>` elements. */
  readonly lines: readonly string[];
}

/**
 * Records `npm start` in a terminal, from launch to Ctrl-C.
 * @returns the recording as an asciicast file and as an animated SVG, keyed by file name
 */
export async function recordTerminalSession(): Promise<Record<string, string>> {
  const events = await captureOutput();
  const header = { version: 2, width: columns, height: rows, title: "npm start" };
  const cast = [header, ...events.map(([seconds, text]) => [seconds, "o", text])];
  return {
    "npm-start.cast": cast.map((line) => `${JSON.stringify(line)}\n`).join(""),
    "npm-start.svg": renderAnimation(await replayFrames(events)),
  };
}

async function captureOutput(): Promise<OutputEvent[]> {
  const dir = mkdtempSync(join(tmpdir(), "recording-"));
  const configFlags = Object.entries(loopbackConfig("127.24.0")).map(([key, value]) => `--config '${key}=${value}'`);
  const command = `npm start --silent -- --dir ${join(dir, "cluster-local")} ${configFlags.join(" ")}`;

  // `script` from util-linux runs the command in a pseudo-terminal.
  const child = spawn("script", ["-qefc", `stty cols ${columns} rows ${rows}; exec ${command}`, "/dev/null"], {
    cwd: programDir,
    env: { ...process.env, TERM: "xterm-256color", NO_COLOR: undefined },
    stdio: ["pipe", "pipe", "inherit"],
  });
  const closed = new Promise<void>((resolve, reject) => child.once("error", reject).once("close", () => resolve()));

  const events: OutputEvent[] = [[0, "$ npm start\r\n"]];
  const startedAt = Date.now();
  child.stdout.on("data", (data: Buffer) => {
    // Redact paths that identify the machine's owner.
    const text = data
      .toString()
      .replaceAll(dir, "~/consul/.local")
      .replaceAll(programDir, "~/consul")
      .replaceAll(homedir(), "~");
    events.push([(Date.now() - startedAt) / 1000, text]);
  });

  try {
    const isReady = () => events.some(([, text]) => text.includes(readyMarker));
    while (child.exitCode === null && !isReady()) await sleep(100);
    await sleep(500);
    child.stdin.write("\x03"); // Ctrl-C
    await closed;
  } finally {
    child.kill();
    rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
  }

  const output = events.map(([, text]) => text).join("");
  if (!output.includes(readyMarker)) throw new Error(`npm start exited before it was ready: ${output.slice(-500)}`);
  for (const path of [programDir, homedir(), dir]) {
    if (output.includes(path)) throw new Error(`the recording contains the unredacted local path ${path}`);
  }
  return events;
}

/** Replays the output in a headless terminal and captures the screen as it changes, at most `framesPerSecond` times. */
async function replayFrames(events: readonly OutputEvent[]): Promise<Frame[]> {
  const terminal = new Terminal({ cols: columns, rows, allowProposedApi: true });
  const frames: Frame[] = [];
  for (const [i, [seconds, text]] of events.entries()) {
    await new Promise<void>((resolve) => terminal.write(text, resolve));

    const nextSeconds = events[i + 1]?.[0] ?? Infinity;
    const isLastInFrame = Math.floor(nextSeconds * framesPerSecond) !== Math.floor(seconds * framesPerSecond);
    if (isLastInFrame) {
      frames.push({ seconds, lines: Array.from({ length: rows }, (_, row) => renderLine(terminal, row)) });
    }
  }
  return frames;
}

/** Maps the ANSI color numbers that `npm start` uses to the palette. */
const ansiColors: Readonly<Record<number, Color>> = {
  1: "pink",
  2: "green",
  3: "amber",
  4: "blue",
  5: "pink",
  6: "blue",
  8: "soft",
};

/** Renders a line of the screen as one `<tspan>` per run of equally colored text. */
function renderLine(terminal: Terminal, row: number): string {
  const { active } = terminal.buffer;
  const line = active.getLine(active.viewportY + row);
  if (line === undefined) return "";

  const spans: { color: Color; text: string }[] = [];
  for (let column = 0; column < columns; column++) {
    const cell = line.getCell(column);
    if (!cell || cell.getWidth() === 0) continue;

    const ansiColor = cell.isFgPalette() ? ansiColors[cell.getFgColor()] : undefined;
    const color = cell.isDim() ? "soft" : (ansiColor ?? "ink");
    const text = cell.getChars() || " ";

    const span = spans.at(-1);
    if (span && (span.color === color || text === " ")) span.text += text;
    else spans.push({ color, text });
  }

  const lastSpan = spans.at(-1);
  if (lastSpan) lastSpan.text = lastSpan.text.trimEnd();
  return spans
    .filter(({ text }) => text !== "")
    .map(({ color, text }) => `<tspan style="fill:${cssColor(color)}">${escapeXml(text)}</tspan>`)
    .join("");
}

/** Stacks the frames vertically and steps through them with a CSS animation. */
function renderAnimation(frames: readonly Frame[]): string {
  const cellWidth = 7.85;
  const lineHeight = 17;
  const width = Math.round(columns * cellWidth) + 32;
  const height = rows * lineHeight + 32;

  const summaryIndex = frames.findIndex(({ lines }) => lines.some((line) => line.includes(readyMarker)));
  const startTimes = frames.map(({ seconds }, i) => seconds + (i > summaryIndex ? summaryPauseSeconds : 0));
  const duration = (startTimes.at(-1) ?? 0) + endPauseSeconds;

  const scrollToFrame = (index: number) => `transform:translateY(${-index * height}px)`;
  const keyframes = startTimes.map((seconds, i) => `${((100 * seconds) / duration).toFixed(2)}%{${scrollToFrame(i)}}`);
  const css = [
    "text{font:13px ui-monospace,'DejaVu Sans Mono',monospace;white-space:pre}",
    `@keyframes play{${keyframes.join("")}}`,
    // If animations are disabled, the image shows the summary.
    `.film{${scrollToFrame(summaryIndex)};animation:play ${duration.toFixed(1)}s step-end infinite}`,
    "@media(prefers-reduced-motion:reduce){.film{animation:none}}",
  ].join("");

  const renderedFrames = frames.map(({ lines }, i) => {
    const texts = lines.flatMap((line, row) =>
      line === "" ? [] : [`<text x="16" y="${i * height + 28 + row * lineHeight}" xml:space="preserve">${line}</text>`],
    );
    return texts.join("\n");
  });

  return renderSvg({
    width,
    height,
    title: "npm start: three servers and three agents on this machine, then Ctrl-C",
    css,
    elements: ['<g class="film">', ...renderedFrames, "</g>"],
  });
}
