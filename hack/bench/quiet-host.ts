import { cpus } from "os";
import { Pending, poll } from "../../lib/util/poll";
import { measureIdleCores } from "../../test/support/runner/schedule";

const maxBusyCores = 0.2;
/** The nodes of the previous benchmark may still be stopping. The load average would take minutes to forget them. */
const samples = 5;

/** @throws if other work uses the CPU, so that figures from this host would mislead */
export async function assertQuietHost(measure = measureIdleCores): Promise<void> {
  const check = async (): Promise<Pending | undefined> => {
    const busyCores = cpus().length - (await measure());
    if (busyCores <= maxBusyCores) return undefined;

    return new Pending(
      `--write needs a host that runs nothing else, but other work uses ${busyCores.toFixed(1)} cores. Stop it, or omit --write`,
    );
  };
  await poll(check, { timeoutMs: Infinity, maxAttempts: samples, intervalMs: 0 });
}
