// The engine deletes every resource that a finished program has not registered, and an error keeps resources from being
// registered. But the SDK reports an inline program as finished in spite of rejected promises, a user's program can catch
// an error, and `--continue-on-error` ignores a failed hook. So every error of ours goes through `failUpdate`.
// See docs/contributing/assumptions/pulumi.md, "Failing an update". The outputs package includes this file.

import * as pulumi from "@pulumi/pulumi";
import { AsyncResource } from "async_hooks";
import { findRun, getRun } from "./run";
import { abortEngine, logNow } from "./sdk";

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

/**
 * Makes the operation end with an error, before the engine deletes anything. Only the first call has an effect.
 * @param isHook whether a hook is about to throw the error, which the engine then prints
 * @returns whether this call has printed the error for the hook
 */
export function failUpdate(error: unknown, { isHook = false } = {}): boolean {
  const run = getRun();
  // Under mocks, an error deletes nothing.
  if (run.isMocked || run.failure !== undefined) return false;

  // The SDK adds a prefix to an error's message for each resource that it reaches, so this reads the message now.
  const cause = error instanceof Error ? error : createRunError(String(error));
  const message = pulumi.RunError.isInstance(error) ? cause.message : (cause.stack ?? cause.message);
  const consequence = createRunError("stopping after an error");
  run.failure = isHook ? consequence : cause;

  // Until this is called, the SDK cannot report an inline program as finished.
  const release = pulumi.runtime.rpcKeepAlive();
  const ended = run.waitForTasks().then(() => run.end(consequence));

  // Aborting the engine would be safe here too, but noisy.
  if (run.ownsProcess) {
    // The launcher's own listener would report the program as finished.
    process.prependOnceListener("beforeExit", () => process.exit(errorReportedExitCode));
    if (!isHook) reportThroughLauncher(cause, message);
    return false;
  }

  confineRejections();
  // The abort can overtake a hook's response, so even its error is sent first.
  void Promise.all([ended, logNow("ERROR", message)])
    .then(abortEngine)
    .then(release);
  return isHook;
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

const unhandledCallbacks = new WeakMap<Error, () => void>();

/** For an error that is about to reject an output, which the user's program may pass to `pulumi.recover`. */
export function failUpdateIfUnhandled(error: Error): void {
  if (getRun().isMocked) return;

  confineRejections();
  const fail = AsyncResource.bind(() => failUpdate(error));
  unhandledCallbacks.set(error, fail);
  // Node reports unhandled rejections before it runs the next immediate.
  setImmediate(pulumi.runtime.rpcKeepAlive());
}

type Emit = (event: string, ...args: unknown[]) => boolean;
let filteredEmit: Emit | undefined;

/**
 * One error rejects promises inside the SDK that nobody can handle, and each inline program fails on every unhandled
 * rejection in the process. This withholds those of a run that `failUpdate` has failed. A listener could not.
 */
function confineRejections(): void {
  const current = Reflect.get(process, "emit") as Emit;
  if (current === filteredEmit) return;

  function wrap(emit: Emit): void {
    filteredEmit = (event, ...args) => {
      if (event === "unhandledRejection") {
        unhandledCallbacks.get(args[0] as Error)?.();
        const run = findRun();
        if (run?.failure && !run.ownsProcess) return true;
      }
      return emit.call(process, event, ...args);
    };
  }

  wrap(current);
  // The Automation API assigns `process.emit` around each command, through signal-exit.
  Object.defineProperty(process, "emit", { configurable: true, get: () => filteredEmit, set: wrap });
}

/** The launcher prints each error object once, however often it is thrown. But its message waits in the SDK's queue. */
function reportThroughLauncher(error: Error, message: string): void {
  void Promise.reject(error);

  const print = (): void => void process.stderr.write(`error: ${message}\n`);
  process.once("exit", print);
  setImmediate(() => void pulumi.log.debug("the error was sent").then(() => process.off("exit", print)));
}
