import { keepErrorsOnScreen } from "./error-reporting";
import { createRunError, errorReportedExitCode } from "./failure";
import { skipSdkStackTraces } from "./stack-traces";
import { getRun } from "./run";

/** Shorter than the five seconds after which the language host kills an interrupted program. */
const interruptGraceMs = 3_000;

/** For the standalone program only. See docs/contributing/assumptions/pulumi.md, "Loading the program". */
export function adjustProcess(): void {
  // Source maps make stack traces slow. Only Pulumi's own TypeScript loader needs them, because it moves lines.
  if (process.env.PULUMI_NODEJS_TYPESCRIPT !== "true") Reflect.deleteProperty(Error, "prepareStackTrace");
  skipSdkStackTraces();
  endRunOnInterrupt();

  // If the CLI was killed, the SDK reports that on standard error, and then the broken pipe, in an endless loop.
  process.stderr.once("error", () => process.exit(1));

  process.once("uncaughtExceptionMonitor", () => void keepErrorsOnScreen());
  process.once("unhandledRejection", () => void keepErrorsOnScreen());
}

/**
 * Pulumi interrupts a program that it has started after Ctrl-C or a failed resource, and may do so twice. If that exited
 * at once, its lock would stay, and each running hook would fail with a raw RPC error.
 */
export function endRunOnInterrupt(): void {
  const run = getRun();
  process.on("SIGINT", () => {
    void run.end(createRunError("interrupted. Run `pulumi up` again to resume."));
    setTimeout(() => process.exit(errorReportedExitCode), interruptGraceMs);
  });
}
