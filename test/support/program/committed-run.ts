import { FixtureRun, runFixture } from "../../../cli/offline/fixtures";

const cachedRuns = new Map<string, Promise<FixtureRun>>();

/** Runs the program with an unmodified stack file. All tests in a process share the result and must not change it. */
export function runCommittedStack(stack: string): Promise<FixtureRun> {
  const run = cachedRuns.get(stack) ?? runFixture(stack);
  cachedRuns.set(stack, run);
  return run;
}
