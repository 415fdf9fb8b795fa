const millisecondsPerDay = 86_400_000;

/** Whole days until a date. Negative if it has passed. */
export function daysUntil(date: Date, now: Date): number {
  return Math.floor((date.getTime() - now.getTime()) / millisecondsPerDay);
}

/** Formats a time in UTC for a file name, such as `20270601T023000Z`. */
export function formatCompactTimestamp(time: Date): string {
  return time.toISOString().replace(/[-:]|\.\d+/g, "");
}
