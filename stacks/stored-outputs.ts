// A StackReference copies every output that it can decrypt into the state of its reader. So a stack can keep its secrets
// out of its outputs, and store them in a resource instead. The commands and its agent stacks read them from there.

import * as pulumi from "@pulumi/pulumi";
import { withRejectionHandlers } from "../components/pulumi/error-reporting";
import { getOperation } from "../components/pulumi/run";
import { storedOutputsName, storedOutputsType } from "../lib/update/resource-names";
import type { Settings } from "../settings";
import { ConsulOutputs, secretOutputs } from "./outputs";

/**
 * Has every output of the stack, so the secrets change only once the update has rolled them out. A Stash would change
 * as soon as they are generated, and would keep its first value forever.
 */
class StoredOutputs extends pulumi.ComponentResource {
  constructor(outputs: ConsulOutputs) {
    super(storedOutputsType, storedOutputsName);
    this.registerOutputs(withRejectionHandlers({ ...outputs }));
  }
}

/** Applies consul:exportSecrets. @returns what the stack exports */
export function selectExports<T extends ConsulOutputs>(outputs: T, { exportSecrets }: Settings): Partial<T> {
  // Another operation keeps the deployed outputs, whatever the settings are (components/pulumi/deployed-outputs.ts).
  if (exportSecrets || getOperation() !== "update") return outputs;

  new StoredOutputs(outputs);
  const plainEntries = Object.entries(outputs).filter(([name]) => !(secretOutputs as string[]).includes(name));
  return Object.fromEntries(plainEntries) as Partial<T>;
}
