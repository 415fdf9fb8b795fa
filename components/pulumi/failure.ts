// The engine deletes every resource that a finished program has not registered, and an error keeps resources from being
// registered. But the SDK reports an inline program as finished in spite of rejected promises, a user's program can catch
// an error, and `--continue-on-error` ignores a failed hook. So every error of ours goes through `failUpdate`.
// See docs/contributing/assumptions/pulumi.md, "Failing an update". The outputs package includes this file.

import * as pulumi from "@pulumi/pulumi";
import { abortEngine } from "./abort";
import { getMonitor, hasEngine } from "./mocks";

/** The exit code that tells Pulumi's language host to add no error message of its own. */
export const errorReportedExitCode = 32;

/** An error that Pulumi prints as one line (docs/contributing/assumptions/pulumi.md, "Loading the program"). */
export function createRunError(message: string): Error {
  const error = new pulumi.RunError(message);
  // Pulumi formats even a stack trace that it does not print, which can take a minute and gigabytes of memory.
  error.stack = message;
  // Pulumi adds a prefix for each resource that uses the failed output.
  return Object.defineProperty(error, "message", { get: () => message, set: () => undefined });
}

interface Run {
  failure?: Error;
  readonly tasks: Promise<unknown>[];
  readonly cleanups: (() => Promise<void>)[];
}

/** By resource monitor, because the Automation API and the plugin run several programs in one process. */
const runs = new WeakMap<object, Run>();

/** Undefined under mocks, where an error deletes nothing. */
function getRun(): Run | undefined {
  if (!hasEngine()) return undefined;

  const run = runs.get(getMonitor()) ?? { tasks: [], cleanups: [] };
  runs.set(getMonitor(), run);
  return run;
}

/**
 * Makes the operation end with an error, before the engine deletes anything. Only the first call has an effect.
 * @param isReported whether Pulumi prints the error anyway, as it does for a hook
 */
export function failUpdate(error: unknown, { isReported = false } = {}): void {
  const run = getRun();
  if (run === undefined || run.failure !== undefined) return;

  // The SDK adds a prefix to an error's message for each resource that it reaches, so this keeps the original apart.
  const cause = error instanceof Error ? error : createRunError(String(error));
  const message = isReported ? undefined : cause.message;
  run.failure = isReported ? createRunError("stopping after an error") : cause;

  // Until this is called, the SDK cannot report an inline program as finished.
  const release = pulumi.runtime.rpcKeepAlive();
  const stopped = stopRun(run);

  if (ownsProcess()) exitWithError(isReported ? undefined : cause);
  else void stopped.then(() => abortEngine(message)).then(release);
}

/** Fails the update if `create` throws, even if the user's program catches the error. */
export function failUpdateOnThrow<T>(create: () => T): T {
  try {
    return create();
  } catch (error) {
    failUpdate(error);
    throw error;
  }
}

const watchedErrors = new Set<Error>();

/** For an error that is about to reject an output, which the user's program may pass to `pulumi.recover`. */
export function failUpdateIfUnhandled(error: Error): void {
  // The launcher needs no help with an unhandled rejection. Many outputs share an error.
  if (!hasEngine() || ownsProcess() || watchedErrors.has(error)) return;
  watchedErrors.add(error);

  // Node reports unhandled rejections before it runs the next immediate.
  const release = pulumi.runtime.rpcKeepAlive();
  const unhandled = new Set<unknown>();
  const record = (reason: unknown): void => void unhandled.add(reason);
  process.on("unhandledRejection", record);

  setImmediate(() => {
    watchedErrors.delete(error);
    process.off("unhandledRejection", record);
    if (unhandled.has(error)) failUpdate(error);
    release();
  });
}

/** If this operation has failed, the error for the work that must no longer start. */
export function getFailure(): Error | undefined {
  return getRun()?.failure;
}

/** Lets a task that changes the cluster finish, if something else fails meanwhile. */
export function finishOnFailure<T>(task: Promise<T>): Promise<T> {
  getRun()?.tasks.push(task);
  return task;
}

/** After a failure, calls `cleanup` when the running tasks have finished, and before the program is ended. */
export function cleanUpOnFailure(cleanup: () => Promise<void>): void {
  getRun()?.cleanups.push(cleanup);
}

async function stopRun({ tasks, cleanups }: Run): Promise<void> {
  while (tasks.length > 0) await Promise.allSettled(tasks.splice(0));
  await Promise.allSettled(cleanups.map((cleanup) => cleanup()));
}

/** Whether Pulumi's launcher has started this process for this run. Aborting the engine is safe there too, but noisy. */
function ownsProcess(): boolean {
  const monitor = getMonitor() as { getChannel(): { getTarget(): string } };
  const address = process.env.PULUMI_NODEJS_MONITOR;
  return address ? monitor.getChannel().getTarget().endsWith(address) : false;
}

function exitWithError(unreported: Error | undefined): void {
  // The launcher prints each error object once, however often it is thrown.
  if (unreported) void Promise.reject(unreported);
  // The launcher's own listener would report the program as finished.
  process.prependOnceListener("beforeExit", () => process.exit(errorReportedExitCode));
}
