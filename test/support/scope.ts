/**
 * False in `npm test` and in a suite that runs with `--core`, where test/run.js sets TEST_SCOPE=core. A file that runs
 * there can leave its slowest tests to the full run. Running a file directly with Mocha runs all of them.
 */
export const isFullRun = process.env.TEST_SCOPE !== "core";

/** Defines a test that only the full run includes. No other test may depend on its effects. */
export function itInFullRun(title: string, test: (this: Mocha.Context) => unknown): void {
  if (isFullRun) it(title, test);
}
