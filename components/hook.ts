import * as pulumi from "@pulumi/pulumi";
import { AsyncResource } from "async_hooks";
import { failOnInterrupt } from "./error-reporting";

/**
 * Creates a resource hook that also runs in previews. A plugin runs several programs in one process, so the callback is
 * bound to the async context of the program that created it.
 */
export function createResourceHook(name: string, callback: pulumi.ResourceHookFunction): pulumi.ResourceHook {
  const interruptible: pulumi.ResourceHookFunction = (args) => failOnInterrupt(() => callback(args));
  return new pulumi.ResourceHook(name, AsyncResource.bind(interruptible), { onDryRun: true });
}
