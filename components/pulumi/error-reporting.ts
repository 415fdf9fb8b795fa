import * as pulumi from "@pulumi/pulumi";
import { getRun } from "./run";
import { formatUrn, logNow } from "./sdk";

// Workarounds for problems that make a failed update hang, or hide its errors. Node 26.1 has both hangs, and 26.15 neither.
// See docs/contributing/assumptions/pulumi.md, "Loading the program".

/**
 * Attaches a rejection handler to each output. No error is suppressed: the output still fails for all its consumers.
 *
 * Pulumi runs programs with the V8 debugger enabled. Every rejection then triggers a search for a handler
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
  if (getRun().isMocked) return;

  const urn = formatUrn("pulumi:pulumi:Stack", "result");
  await logNow("INFO", summary ?? "stopping after an error", { urn, isEphemeral: summary === undefined });
}

/**
 * Pulumi's source maps produce paths without a package name, such as `node_modules/@pulumi/output.ts`. On such a path,
 * `util.inspect` with colors loops until it runs out of memory (nodejs/node#64011). This restores the package name.
 */
export function repairStackTrace(error: unknown, visited = new Set<Error>()): void {
  if (!(error instanceof Error) || visited.has(error)) return;
  visited.add(error);

  const stack = error.stack?.replace(/(node_modules([/\\])@pulumi\2)(?=[\w.-]+:\d)/g, "$1pulumi$2");
  // Unlike an assignment, this does not throw if the error is frozen.
  Reflect.set(error, "stack", stack);

  const nested: unknown[] = error instanceof AggregateError ? error.errors : [];
  for (const inner of [error.cause, ...nested]) repairStackTrace(inner, visited);
}
