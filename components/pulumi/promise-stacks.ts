/**
 * The SDK formats a stack trace for each of its promises, which takes almost half of the program's CPU time. It shows
 * them only if PULUMI_DEBUG_PROMISE_LEAKS is set. This leaves them empty otherwise, and every other stack trace as it is.
 * Call this from an entry point only, after anything else that sets `Error.prepareStackTrace`.
 */
export function skipPromiseStackTraces(): void {
  if (process.env.PULUMI_DEBUG_PROMISE_LEAKS) return;

  const format = (Reflect.get(Error, "prepareStackTrace") as typeof formatStackTrace | undefined) ?? formatStackTrace;
  Error.prepareStackTrace = (error, frames) =>
    frames[0]?.getFunctionName() === "debuggablePromise" ? "" : format(error, frames);
}

/** V8's own format. */
function formatStackTrace(error: Error, frames: NodeJS.CallSite[]): string {
  return [Error.prototype.toString.call(error), ...frames.map(String)].join("\n    at ");
}
