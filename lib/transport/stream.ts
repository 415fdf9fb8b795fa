import { spawn } from "child_process";
import { createInterface } from "readline";
import { findLastErrorLine } from "./execute";

export interface StreamOptions {
  readonly onLine: (line: string) => void;
  /** Closes the program's standard input, which must make it exit. */
  readonly signal: AbortSignal;
}

const maxStderrLength = 2000;

/**
 * Runs a program, and passes on each line of its standard output as it arrives.
 * @throws the last line of its standard error, if it fails before `signal` aborts
 */
export function streamLines(
  file: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  { onLine, signal }: StreamOptions,
): Promise<void> {
  signal.throwIfAborted();
  const child = spawn(file, args, { env });
  createInterface({ input: child.stdout, crlfDelay: Infinity }).on("line", onLine);

  let stderr = "";
  child.stderr.on("data", (chunk: Buffer) => (stderr = `${stderr}${chunk.toString()}`.slice(-maxStderrLength)));

  const stop = (): void => void child.stdin.end();
  child.stdin.on("error", () => undefined);
  signal.addEventListener("abort", stop);

  return new Promise<void>((resolve, reject) => {
    child.on("error", (cause) => reject(new Error(`cannot run ${file}: ${cause.message}`, { cause })));
    child.on("close", (code) => {
      if (code === 0 || signal.aborted) resolve();
      else reject(new Error(findLastErrorLine(stderr) || `${file} exited unexpectedly`));
    });
  }).finally(() => signal.removeEventListener("abort", stop));
}
