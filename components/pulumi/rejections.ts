// An error in any `apply` keeps the resources that use its result from being registered.

import * as pulumi from "@pulumi/pulumi";
import { failUpdate } from "./failure";
import { resolveIfKnown } from "./resolve-output";
import { getRun } from "./run";

/** Fails the update if a resource cannot be registered. */
export const watchRegistration: pulumi.ResourceTransformation = ({ resource, props, opts }) => {
  // The constructor sets the URN later.
  const urn = Promise.resolve().then(() => resource.urn);
  failUpdateOnRejection([props, opts.dependsOn, urn]);
  return undefined;
};

/** Fails the update if a promise or an output anywhere in `value` is rejected. */
export function failUpdateOnRejection(value: unknown): void {
  if (typeof value !== "object" || value === null || getRun().isMocked) return;

  if (pulumi.Output.isInstance(value)) resolveIfKnown(value).catch(failUpdate);
  else if (value instanceof Promise) value.then(failUpdateOnRejection, failUpdate);
  else if (isPlainData(value)) Object.values(value).forEach(failUpdateOnRejection);
}

function isPlainData(value: object): boolean {
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
}
