// What Pulumi's Terraform bridge makes of a schema.

import type { CheckResult } from "@pulumi/pulumi/provider";
import { isDeepStrictEqual } from "util";
import type { Properties, Schema } from "./schemas";

/** Validates what the engine passes, which is the stored value for an input in `ignoreChanges`, and adds the defaults. */
export function checkInputs({ allowed = {}, defaults }: Schema, inputs: Properties): CheckResult {
  const failures = Object.entries(allowed)
    .filter(([key, values]) => key in inputs && !isUnknown(inputs[key]) && !values.includes(inputs[key]))
    .map(([property, values]) => {
      const name = property.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
      return {
        property,
        reason: `expected ${name} to be one of [${values.join(" ")}], got ${String(inputs[property])}`,
      };
    });
  return { inputs: { ...defaults, ...inputs }, failures };
}

/** Compares the new inputs with the stored outputs. The old inputs play no part. */
export function listChanges(
  { computed = [], listSuppressed }: Schema,
  outputs: Properties,
  inputs: Properties,
  ignoreChanges: readonly string[] = [],
): string[] {
  const ignored = ["id", ...ignoreChanges, ...(listSuppressed?.({ ...outputs, ...inputs }) ?? [])];

  return Object.keys({ ...outputs, ...inputs }).filter((key) => {
    if (ignored.includes(key) || (computed.includes(key) && isZero(inputs[key]))) return false;
    return !(isZero(outputs[key]) && isZero(inputs[key])) && !isDeepStrictEqual(outputs[key], inputs[key]);
  });
}

/** A refresh overwrites each stored input with what it has read. It adds none, and no key to a map. */
export function refreshInputs(inputs: Properties, outputs: Properties): Properties {
  const entries = Object.entries(inputs).flatMap(([key, input]) => {
    const output = outputs[key];
    if (output === undefined) return [];
    return [[key, isMap(input) && isMap(output) ? refreshInputs(input, output) : output] as const];
  });
  return Object.fromEntries(entries);
}

/** @returns the values of those keys that are set */
export function pick(properties: Properties, keys: readonly string[]): Properties {
  return Object.fromEntries(Object.entries(properties).filter(([key]) => keys.includes(key)));
}

/** Applies changed inputs. One that is no longer set is removed. */
export function applyChanges(properties: Properties, inputs: Properties, changes: readonly string[]): Properties {
  const unchanged = Object.keys(properties).filter((key) => !changes.includes(key));
  return { ...pick(properties, unchanged), ...pick(inputs, changes) };
}

function isMap(value: unknown): value is Properties {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Terraform's first SDK cannot tell these from a value that is not set. */
function isZero(value: unknown): boolean {
  return !value || (typeof value === "object" && Object.keys(value).length === 0);
}

function isUnknown(value: unknown): boolean {
  return value === "04da6b54-80e4-46f7-96ec-b56ff0331ba9";
}
