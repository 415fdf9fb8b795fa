import { isWeeklyRun } from "../runner/scope";

/**
 * Returns the pause before the next check, if each check starts processes. Without a growing pause, a long wait keeps a
 * core busy and slows down what it waits for.
 * @param startedAt when the wait began, by `performance.now`
 */
export function getPauseAfterSlowCheck(startedAt: number): number {
  const waitedMs = performance.now() - startedAt;
  if (waitedMs > 120_000) return 10_000;

  return Math.min(Math.max(waitedMs / 4, 100), 1500);
}

/** The same for a check that only sends a request. Drills time their waits, so the pause grows only in CI. */
export function getPauseAfterQuickCheck(startedAt: number): number {
  if (isWeeklyRun) return 50;

  return Math.min(Math.max((performance.now() - startedAt) / 10, 50), 500);
}
