/** The SDK's functions that capture a stack trace: for each of its promises, and for each resource. */
const capturingFunctions: ReadonlySet<unknown> = new Set(["debuggablePromise", "callsites"]);

/**
 * Leaves the SDK's own stack traces empty, and every other stack trace as it is. Formatting those of promises takes
 * almost half of the program's CPU time. The CLI prints that of a failed resource after the error, which pushes the
 * error off the screen. PULUMI_DEBUG_PROMISE_LEAKS keeps both.
 *
 * Call this from an entry point only, after anything else that sets `Error.prepareStackTrace`.
 */
export function skipSdkStackTraces(): void {
  if (process.env.PULUMI_DEBUG_PROMISE_LEAKS) return;

  const format = (Reflect.get(Error, "prepareStackTrace") as typeof formatStackTrace | undefined) ?? formatStackTrace;
  Error.prepareStackTrace = (error, frames) =>
    capturingFunctions.has(frames[0]?.getFunctionName()) ? "" : format(error, frames);
}

/** V8's own format. */
function formatStackTrace(error: Error, frames: NodeJS.CallSite[]): string {
  return [Error.prototype.toString.call(error), ...frames.map(String)].join("\n    at ");
}
