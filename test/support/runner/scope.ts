/** test/plan.js describes the scopes. A file that runs directly with Mocha runs all of its tests. */
const scope = process.env.TEST_SCOPE ?? "weekly";

/** False in CI. True before a release, and in the weekly run. */
export const isReleaseRun = scope !== "core";

/** For more seeds, sizes, versions or combinations of what the release tier tests too. */
export const isWeeklyRun = scope === "weekly";

type Test = (this: Mocha.Context) => unknown;
type DefineTests = (this: Mocha.Suite) => void;

/** In a file that CI runs, defines a test that CI skips. No test of CI may depend on its effects. */
export function itBeforeRelease(title: string, test: Test): void {
  it(title, isReleaseRun ? test : undefined);
}

export function describeBeforeRelease(title: string, defineTests: DefineTests): void {
  (isReleaseRun ? describe : describe.skip)(title, defineTests);
}

/** Defines a repeat of a test of the release tier. It must not be a behaviour's only test. */
export function itWeekly(title: string, test: Test): void {
  it(title, isWeeklyRun ? test : undefined);
}

export function describeWeekly(title: string, defineTests: DefineTests): void {
  (isWeeklyRun ? describe : describe.skip)(title, defineTests);
}

/** A pipeline that runs as root can install what a suite needs, so it must not pass by skipping one. */
export function isSkippingSuitesForbidden(): boolean {
  return process.env.CI === "true" && process.getuid?.() === 0;
}
