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
  readonly needs: readonly string[];
  /** How long it is expected to take. */
  readonly seconds: number;
}

/**
 * A cluster uses CPU time for as long as it exists, so clusters that slow each other down also add to the total work.
 * Files are therefore mixed: those with instances or nodes, those with local clusters, and those that mostly compute.
 */
const groups = ["instances", "local", "compute"] as const;
type Group = (typeof groups)[number];

const sampleMs = 3000;
const minFreeCores = 0.3;

/** This many run even if the CPU is busy. */
const minFiles = 2;

/** A local cluster typically needs a third of a core and half a gigabyte of memory. */
export const maxFiles = Math.min(8, 3 * availableParallelism());

/** Files that were waiting can all become busy at once, so their number is limited too. */
const maxFilesByGroup: Readonly<Record<Group, number>> = { instances: 2, local: maxFiles, compute: 3 };

/** Whether a file boots simulated ECS instances, as servers or as Kubernetes nodes. */
function bootsInstances({ needs }: Pick<TestFile, "needs">): boolean {
  return needs.includes("machines") || needs.includes("nodes");
}

function getGroup({ folder, needs }: TestFile): Group {
  if (bootsInstances({ needs })) return "instances";
  return folder === "local" || (folder === "system" && needs.includes("kubernetes")) ? "local" : "compute";
}

async function measureCores(selectMs: (times: CpuInfo["times"]) => number): Promise<number> {
  const readMs = (): number => cpus().reduce((total, { times }) => total + selectMs(times), 0);
  const [start, msAtStart] = [performance.now(), readMs()];
  await sleep(sampleMs);
  return (readMs() - msAtStart) / (performance.now() - start);
}

export const measureIdleCores = (): Promise<number> => measureCores(({ idle }) => idle);

/** Includes what low-priority work uses, such as ESLint in .ci/run, unless the tests have a low priority too. */
const measureFreeCores = (): Promise<number> => measureCores(({ idle, nice }) => idle + (getPriority() > 0 ? 0 : nice));

/** Prefers a group that has no running file, and then the one that would finish last. */
export function selectNext(
  waiting: readonly TestFile[],
  running: readonly TestFile[],
  freeCores: number,
): TestFile | undefined {
  const hasRoom = running.length < minFiles || (running.length < maxFiles && freeCores >= minFreeCores);
  if (!hasRoom) return undefined;

  const queues = groups.flatMap((group) => {
    const files = waiting.filter((file) => getGroup(file) === group);
    const runningCount = running.filter((file) => getGroup(file) === group).length;
    if (files.length === 0 || runningCount >= maxFilesByGroup[group]) return [];

    const seconds = files.reduce((total, file) => total + file.seconds, 0);
    return [{ next: files[0], runningCount, secondsLeft: seconds / Math.max(runningCount, 1) }];
  });

  const idle = queues.find(({ runningCount }) => runningCount === 0);
  return (idle ?? queues.sort((a, b) => b.secondsLeft - a.secondsLeft)[0])?.next;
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
