import * as pulumi from "@pulumi/pulumi";
import { resolveIfKnown } from "./resolve-output";

/**
 * Stores a value in the Pulumi state, unless an earlier update has done so.
 * @returns the stored value. Undefined if it is not known yet, and under Pulumi's mocks.
 */
export function recordFirstValue<T>(
  name: string,
  input: pulumi.Output<T>,
  opts: pulumi.ResourceOptions,
): Promise<T | undefined> {
  const stash = new pulumi.Stash(name, { input }, { ...opts, ignoreChanges: ["input"] });
  return resolveIfKnown(stash.output as pulumi.Output<T>);
}
