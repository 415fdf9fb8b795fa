import { FakeAlicloud, startFakeAlicloud } from "./server";

/** Runs a fake account for the tests of the current suite, and points this process's environment at it. */
export function useFakeAlicloud(): () => FakeAlicloud {
  let fake: FakeAlicloud;
  let originalEnv: NodeJS.ProcessEnv;

  before(async () => {
    fake = await startFakeAlicloud();
    originalEnv = { ...process.env };
    Object.assign(process.env, fake.env);
  });

  after(() => {
    for (const name of Object.keys(fake.env)) Reflect.deleteProperty(process.env, name);
    Object.assign(process.env, originalEnv);
    fake.stop();
  });

  return () => fake;
}
