/**
 * False in `npm test` and in a suite that runs with `--core` or `--release`, where TEST_SCOPE is "core". A file that
 * runs there can leave its slowest tests to the full run. Running a file directly with Mocha runs all of them.
 */
export const isFullRun = process.env.TEST_SCOPE !== "core";

/** Defines a test that is skipped except in the full run. No other test may depend on its effects. */
export function itInFullRun(title: string, test: (this: Mocha.Context) => unknown): void {
  it(title, isFullRun ? test : undefined);
}

export function describeInFullRun(title: string, defineTests: (this: Mocha.Suite) => void): void {
  (isFullRun ? describe : describe.skip)(title, defineTests);
}

/** A pipeline that runs as root can install what a suite needs, so it must not pass by skipping one. */
export function isSkippingSuitesForbidden(): boolean {
  return process.env.CI === "true" && process.getuid?.() === 0;
}
