import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { isSkippingSuitesForbidden } from "./scope";
import { scheduleFiles, TestFile } from "./schedule";

/** Runs Mocha with its output sent to a file descriptor. @returns its exit code */
type RunMocha = (args: readonly string[], output: number) => Promise<number>;

interface FileResult {
  readonly passed: boolean;
  readonly skipped: number;
  readonly seconds: number;
}

/** The time limit of one test, if it differs from the one in .mocharc.json. */
const timeoutFlags: Readonly<Record<string, readonly string[]>> = { system: ["--timeout=15m"], e2e: ["--timeout=30m"] };

function formatResult({ name }: TestFile, result: FileResult | undefined): string {
  if (result === undefined) return `== NOT RUN        ${name}`;

  const skipped = result.skipped > 0 ? `, ${result.skipped} skipped` : "";
  return `== ${result.passed ? "ok    " : "FAILED"} ${String(result.seconds).padStart(4)} s  ${name}${skipped}`;
}

/**
 * Runs each file in its own process, and prints its output when it ends. Finally lists every file with its result.
 * @returns whether all passed
 */
export async function runSlowFiles(
  files: readonly TestFile[],
  runMocha: RunMocha,
  signal: AbortSignal,
  onPassed?: (name: string, seconds: number) => void,
): Promise<boolean> {
  const logDir = mkdtempSync(join(tmpdir(), "consul-test-logs-"));
  const results = new Map<TestFile, FileResult>();

  async function runFile(file: TestFile): Promise<void> {
    const logFile = join(logDir, `${file.name.replaceAll("/", "-")}.log`);
    console.log(`== started ${file.name}; follow it in ${logFile}`);

    const [start, log] = [performance.now(), openSync(logFile, "a")];
    const exitCode = await runMocha([...(timeoutFlags[file.folder] ?? []), file.path], log);
    closeSync(log);

    const output = readFileSync(logFile, "utf8");
    const skipped = Number(/^ +(\d+) pending$/m.exec(output)?.[1] ?? 0);
    const ranNothing = /^ +0 passing/m.test(output);
    const mustRun = !file.optional && isSkippingSuitesForbidden();
    const passed = exitCode === 0 && !(ranNothing && mustRun);
    const result = { passed, skipped, seconds: Math.round((performance.now() - start) / 1000) };
    results.set(file, result);
    if (passed && !ranNothing) onPassed?.(file.name, result.seconds);
    console.log(`${formatResult(file, result)} (${results.size} of ${files.length})\n${output}`);
  }

  try {
    await scheduleFiles(files, runFile, signal);
  } finally {
    rmSync(logDir, { recursive: true });
  }

  for (const file of files) console.log(formatResult(file, results.get(file)));
  return files.every((file) => results.get(file)?.passed);
}
