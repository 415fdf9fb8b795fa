// Runs slow test files side by side. Most alternate between waiting and computing, so a fixed number of jobs would
// either leave the CPU idle or overload a slow host until Raft and the kubelets time out.
import { availableParallelism, CpuInfo, cpus, getPriority } from "os";
import { setTimeout as sleep } from "timers/promises";

/** An entry of test/plan.js. */
export interface TestFile {
  readonly name: string;
  readonly path: string;
  readonly folder: string;
  readonly alone: boolean;
  readonly optional: boolean;
}

const sampleMs = 2000;
const minFreeCores = 0.3;

/** A local cluster typically needs a third of a core and half a gigabyte of memory. */
export const maxFiles = Math.min(8, 3 * availableParallelism());

/** Files that were waiting can all become busy at once, so their number is limited too. */
const maxFilesByFolder: Readonly<Record<string, number>> = { e2e: 2, system: 2, engine: 3 };

/** Their clusters use much CPU even when idle. A second file of one starts only if no other file is waiting. */
const heavyFolders = ["e2e", "system"];

async function measureCores(selectMs: (times: CpuInfo["times"]) => number): Promise<number> {
  const readMs = (): number => cpus().reduce((total, { times }) => total + selectMs(times), 0);
  const [start, msAtStart] = [performance.now(), readMs()];
  await sleep(sampleMs);
  return (readMs() - msAtStart) / (performance.now() - start);
}

export const measureIdleCores = (): Promise<number> => measureCores(({ idle }) => idle);

/** Includes what low-priority work uses, such as ESLint in .ci/run, unless the tests have a low priority too. */
const measureFreeCores = (): Promise<number> => measureCores(({ idle, nice }) => idle + (getPriority() > 0 ? 0 : nice));

function selectNext(waiting: readonly TestFile[], running: readonly TestFile[], freeCores: number) {
  if (running.length === 0) return waiting[0];
  if (running.length >= maxFiles || freeCores < minFreeCores) return undefined;

  const countRunning = (folder: string): number => running.filter((file) => file.folder === folder).length;
  const allowed = waiting.filter(({ folder }) => countRunning(folder) < (maxFilesByFolder[folder] ?? maxFiles));
  return allowed.find(({ folder }) => !heavyFolders.includes(folder) || countRunning(folder) === 0) ?? allowed[0];
}

/**
 * Starts the next file whenever the CPU has room for it. Files that must run alone come last.
 * @param signal stops it from starting more files
 */
export async function scheduleFiles(
  files: readonly TestFile[],
  run: (file: TestFile) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const waiting = new Set(files.filter(({ alone }) => !alone));
  const running = new Map<TestFile, Promise<void>>();

  for (let freeCores = 0; waiting.size > 0 && !signal.aborted; freeCores = await measureFreeCores()) {
    const file = selectNext([...waiting], [...running.keys()], freeCores);
    if (file === undefined) continue;

    waiting.delete(file);
    const finished = run(file).finally(() => running.delete(file));
    running.set(file, finished);
  }
  await Promise.all(running.values());

  for (const file of files.filter(({ alone }) => alone)) {
    if (!signal.aborted) await run(file);
  }
}
