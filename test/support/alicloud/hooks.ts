import { startFakeOss } from "./oss";
import { FakeAlicloud, startFakeAlicloud } from "./server";

/** Runs a fake account for the tests of the current suite, and points this process's environment at it. */
export function useFakeAlicloud(): () => FakeAlicloud {
  let fake: FakeAlicloud;
  let stopOss: () => void;
  let originalEnv: NodeJS.ProcessEnv;

  before(async () => {
    fake = await startFakeAlicloud();
    const oss = await startFakeOss(() => fake.account);
    stopOss = oss.stop;
    Object.assign(fake.env, { ALIBABA_CLOUD_ENDPOINT_OSS: oss.url });

    originalEnv = { ...process.env };
    Object.assign(process.env, fake.env);
  });

  after(() => {
    for (const name of Object.keys(fake.env)) Reflect.deleteProperty(process.env, name);
    Object.assign(process.env, originalEnv);
    stopOss();
    fake.stop();
  });

  return () => fake;
}
