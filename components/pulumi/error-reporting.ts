import * as pulumi from "@pulumi/pulumi";
import { setMaxListeners } from "events";
import { createRunError, errorReportedExitCode } from "./failure";
import { hasEngine } from "./mocks";

// Workarounds for problems that make an update slow, or a failed or killed one hang. They use public APIs only.
// See docs/contributing/assumptions/pulumi.md, "Loading the program".

/**
 * Attaches a rejection handler to each output. No error is suppressed: the output still fails for all its consumers.
 *
 * Pulumi runs programs with the V8 debugger enabled. On Node 20, every rejection then triggers a search for a handler
 * along all paths through the dependent promises. The number of paths grows exponentially with each `apply`, so the
 * search can take many minutes if a chain of outputs ends without a handler.
 */
export function withRejectionHandlers<T extends object>(outputs: T): T {
  for (const output of Object.values(outputs)) {
    if (pulumi.Output.isInstance(output)) {
      // isSecret is the public way to get a promise that settles with an output.
      pulumi.isSecret(output).catch((error: unknown) => repairStackTrace(error));
    }
  }

  return outputs;
}

/**
 * After a failure, the CLI prints the errors and then hundreds of lines of outputs, marked as deleted although it keeps
 * them. It takes them from the last stack that a message was about. This one is not a resource, so it has none.
 * @param summary is printed with the errors
 */
export async function keepErrorsOnScreen(summary?: string): Promise<void> {
  if (!hasEngine()) return;

  // A message needs only the URN of its resource.
  const stack = { urn: pulumi.createUrn("result", "pulumi:pulumi:Stack") } as unknown as pulumi.Resource;
  const isEphemeral = summary === undefined;
  await pulumi.log.info(summary ?? "stopping after an error", stack, undefined, isEphemeral);
}

/** Does that for any error that ends the program, such as an invalid setting. Call this from an entry point only. */
export function keepUncaughtErrorsOnScreen(): void {
  process.once("uncaughtExceptionMonitor", () => void keepErrorsOnScreen());
  process.once("unhandledRejection", () => void keepErrorsOnScreen());
}

/**
 * Ends the program if the Pulumi CLI was killed. The SDK reports an unreachable engine on standard error, and then the
 * broken pipe to the engine, in an endless loop. Call this from an entry point only.
 */
export function exitWhenOrphaned(): void {
  process.stderr.once("error", () => process.exit(1));
}

/** Shorter than the five seconds after which the language host kills an interrupted program. */
const interruptGraceMs = 3_000;

const interruption = new AbortController();
// Any number of hooks can run at once.
setMaxListeners(0, interruption.signal);

/**
 * On Ctrl-C, Pulumi sends SIGINT to the program, but still waits for running hooks and calls the error hooks of the
 * operations that it cancels. If the program has exited, each of those fails with a raw RPC error. This keeps it
 * running long enough to respond. Call this from an entry point only.
 */
export function exitWhenInterrupted(): void {
  process.once("SIGINT", () => {
    interruption.abort();
    setTimeout(() => process.exit(errorReportedExitCode), interruptGraceMs);
  });
}

/** Settles like `work`, but fails as soon as the program is interrupted. */
export async function failOnInterrupt<T>(work: () => T | Promise<T>): Promise<T> {
  const { signal } = interruption;
  const createError = () => createRunError("interrupted. Run `pulumi up` again to resume.");
  if (signal.aborted) throw createError();

  let onAbort = (): void => undefined;
  const interrupted = new Promise<never>((_, reject) => (onAbort = () => reject(createError())));
  signal.addEventListener("abort", onAbort);
  try {
    return await Promise.race([work(), interrupted]);
  } finally {
    signal.removeEventListener("abort", onAbort);
  }
}

/**
 * The SDK formats a stack trace for each of its promises, and source maps make that slow. Only Pulumi's own TypeScript
 * loader needs them, because it moves lines. Call this from an entry point only.
 */
export function disableUnneededSourceMaps(): void {
  if (process.env.PULUMI_NODEJS_TYPESCRIPT !== "true") Reflect.deleteProperty(Error, "prepareStackTrace");
}

/** Repairs the stack trace of every uncaught error before Pulumi formats it. Call this from an entry point only. */
export function repairUncaughtStackTraces(): void {
  process.on("uncaughtExceptionMonitor", (error: unknown) => repairStackTrace(error));
  process.prependListener("unhandledRejection", (error: unknown) => repairStackTrace(error));
}

/**
 * Pulumi's source maps produce paths without a package name, such as `node_modules/@pulumi/output.ts`. On such a path,
 * `util.inspect` with colors loops until it runs out of memory (nodejs/node#64011). This restores the package name.
 */
function repairStackTrace(error: unknown, visited = new Set<Error>()): void {
  if (!(error instanceof Error) || visited.has(error)) return;
  visited.add(error);

  const stack = error.stack?.replace(/(node_modules([/\\])@pulumi\2)(?=[\w.-]+:\d)/g, "$1pulumi$2");
  // Unlike an assignment, this does not throw if the error is frozen.
  Reflect.set(error, "stack", stack);

  const nested: unknown[] = error instanceof AggregateError ? error.errors : [];
  for (const inner of [error.cause, ...nested]) repairStackTrace(inner, visited);
}
