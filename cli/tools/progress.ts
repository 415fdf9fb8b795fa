import { availableParallelism } from "os";

/**
 * Receives progress messages, one line at a time.
 * @param transient whether the next line may overwrite this one; false by default
 */
export type Progress = (line: string, transient?: boolean) => void;

/** Prints every line and overwrites none, which suits test output. */
export const logToStderr: Progress = (line) => console.error(line);

/** Formats an approximate duration, such as "20 s" or "3 min". */
function formatRoughDuration(seconds: number): string {
  if (seconds >= 90) return `${Math.round(seconds / 60)} min`;
  return `${Math.max(10, Math.round(seconds / 10) * 10)} s`;
}

/** @param cpuMinutes the build time on a single core. The compiler keeps all cores busy until it finishes. */
export function formatBuildEstimate(cpuMinutes: number): string {
  const cores = availableParallelism();
  return `about ${formatRoughDuration((cpuMinutes * 60) / cores)} on ${cores} cores, longer if the machine is busy`;
}

const barWidth = 24;
const terminalIntervalMs = 200;
const logIntervalMs = 15_000;

/** Reports a count of completed items and the time remaining: as a bar on a terminal, or as occasional log lines. */
export class ProgressCounter {
  private completed = 0;
  private readonly startedAt = Date.now();
  private lastReportedAt = this.startedAt;

  /**
   * @param total the number of items, or 0 if unknown
   * @param label what is being counted, such as "packages compiled"
   */
  constructor(
    private readonly total: number,
    private readonly label: string,
    private readonly progress: Progress,
    private readonly isTerminal = process.stderr.isTTY,
  ) {}

  increment(now = Date.now()): void {
    this.completed += 1;

    const intervalMs = this.isTerminal ? terminalIntervalMs : logIntervalMs;
    if (now - this.lastReportedAt < intervalMs) return;

    this.lastReportedAt = now;
    this.progress(this.formatLine(now), true);
  }

  private formatLine(now: number): string {
    if (this.completed > this.total) return `${this.completed} ${this.label}`;

    const fraction = this.completed / this.total;
    const filled = Math.round(fraction * barWidth);
    const bar = this.isTerminal ? `${"█".repeat(filled)}${"░".repeat(barWidth - filled)} ` : "";

    // The first few items are too small a sample for an estimate.
    const remainingSeconds = ((now - this.startedAt) / 1000 / fraction) * (1 - fraction);
    const estimate = fraction > 0.05 ? `, about ${formatRoughDuration(remainingSeconds)} left` : "";

    return `${bar}${this.completed} of ${this.total} ${this.label}${estimate}`;
  }
}
