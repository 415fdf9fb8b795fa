import { FixtureRun, runFixture } from "../../cli/mocks/fixtures";

const runs = new Map<string, Promise<FixtureRun>>();

/** The program's run for a stack file as it is committed: one for all tests of a process, which only read it. */
export function committedRun(environment: string): Promise<FixtureRun> {
  const run = runs.get(environment) ?? runFixture(environment);
  runs.set(environment, run);
  return run;
}
