import { execFile, ExecException } from "child_process";

interface ExecuteOptions {
  /** Written to standard input. */
  readonly input: string;
  /** The timeout, after which the process is killed. */
  readonly seconds: number;
  readonly env: NodeJS.ProcessEnv;
}

const maxOutputBytes = 256 * 1024 * 1024;

/** `kubectl exec` prints this after the remote command's own error. */
const kubectlExitNotice = /^command terminated with exit code \d+$/;

/** A program has ended with a non-zero exit code. It was not killed, and did not fail to start. */
export class ExitError extends Error {
  /** @param isRemote the program is `kubectl exec`, and the exit code is that of the command in the pod */
  constructor(
    message: string,
    readonly isRemote: boolean,
  ) {
    super(message);
  }
}

/** Empty if the program has printed no error. */
export function findLastErrorLine(stderr: string): string {
  const lines = stderr.trim().split("\n");
  return lines.findLast((line) => !kubectlExitNotice.test(line)) ?? lines.at(-1) ?? "";
}

/**
 * Runs a program and returns its standard output.
 * @throws the last line of its standard error, if it fails
 */
export function execute(
  file: string,
  args: readonly string[],
  { input, seconds, env }: ExecuteOptions,
): Promise<string> {
  function describeFailure(error: ExecException, stderr: string): string {
    if (error.code === "ENOENT") return `${file} is not on PATH`;
    if (error.killed) return `timed out after ${seconds} s`;

    return findLastErrorLine(stderr) || error.message;
  }

  function createError(error: ExecException, stderr: string): Error {
    const message = describeFailure(error, stderr);
    if (typeof error.code !== "number" || error.killed) return new Error(message);

    const isRemote = stderr.split("\n").some((line) => kubectlExitNotice.test(line));
    return new ExitError(message, isRemote);
  }

  return new Promise((resolve, reject) => {
    const options = { env, timeout: seconds * 1000, killSignal: "SIGKILL" as const, maxBuffer: maxOutputBytes };
    const child = execFile(file, args, options, (error, stdout, stderr) => {
      if (error) reject(createError(error, stderr));
      else resolve(stdout);
    });

    // Ignore EPIPE. A process that exits before it has read all input reports its own error.
    child.stdin?.on("error", () => undefined);
    child.stdin?.end(input);
  });
}
