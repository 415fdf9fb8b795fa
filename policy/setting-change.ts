// The ways in which a setting can change. Each returns a description such as "adds 0.0.0.0/0", or undefined if the
// setting did not change in that way. Those that may apply to a credential never quote a value.

import { isDeepStrictEqual } from "util";
import { findConfigOverrides } from "../lib/consul/config/overrides";
import { isConfigTree, listConfigEntries } from "../lib/consul/config/tree";
import { isNewer } from "../lib/consul/versions/releases";
import { parseDuration } from "../settings/values";
import { asArray } from "./resources";

/** Undefined stands for a setting that is not set. */
export type ChangeDetector = (before: unknown, after: unknown) => string | undefined;

const isOn = (value: unknown): boolean => value !== undefined && value !== false && value !== "";

export const turnedOn: ChangeDetector = (before, after) => (!isOn(before) && isOn(after) ? "is turned on" : undefined);

export const turnedOff: ChangeDetector = (before, after) =>
  isOn(before) && !isOn(after) ? "is turned off" : undefined;

export const added: ChangeDetector = (before, after) => turnedOn(before, after) && "is added";

export const removed: ChangeDetector = (before, after) => turnedOff(before, after) && "is removed";

/** One value is replaced by another. */
export const changed: ChangeDetector = (before, after) =>
  isOn(before) && isOn(after) && !isDeepStrictEqual(before, after) ? "changes" : undefined;

export const addedOrChanged: ChangeDetector = (before, after) => added(before, after) ?? changed(before, after);

export const changedOrRemoved: ChangeDetector = (before, after) => changed(before, after) ?? removed(before, after);

export const differs: ChangeDetector = (before, after) => added(before, after) ?? changedOrRemoved(before, after);

export function becomes(...values: readonly (string | boolean)[]): ChangeDetector {
  return (before, after) => {
    const value = values.find((candidate) => candidate === after);
    return value !== undefined && before !== after ? `becomes ${String(value)}` : undefined;
  };
}

export function leaves(value: string): ChangeDetector {
  return (before, after) => (before === value && after !== value ? `is no longer ${value}` : undefined);
}

export const lowered: ChangeDetector = (before, after) =>
  toNumber(after) < toNumber(before) ? `is lowered from ${String(before)} to ${String(after)}` : undefined;

export const raised: ChangeDetector = (before, after) =>
  toNumber(after) > toNumber(before) ? `is raised from ${String(before)} to ${String(after)}` : undefined;

/** Takes a number or a duration. The result for anything else is neither lower nor higher than a number. */
function toNumber(value: unknown): number {
  return typeof value === "string" ? parseDuration(value) : Number(value);
}

export const downgraded: ChangeDetector = (before, after) =>
  isNewer(String(before), String(after)) ? `goes back from ${String(before)} to ${String(after)}` : undefined;

export const extended: ChangeDetector = (before, after) => {
  const entries = asArray(after).filter((entry) => !asArray(before).includes(entry));
  return entries.length > 0 ? `adds ${entries.map((entry) => JSON.stringify(entry)).join(", ")}` : undefined;
};

/** For a list that allows everything if it is empty. */
export const widened: ChangeDetector = (before, after) => {
  if (asArray(before).length === 0) return undefined;
  return asArray(after).length === 0 ? "becomes empty" : extended(before, after);
};

/** A key of `extraConfig` that has a warning gets another value. The warning stays the same, so it is not new. */
export const overrideChanged: ChangeDetector = (before, after) => {
  const [old, next] = [readOverrides(before), readOverrides(after)];
  const paths = [...next.keys()].filter((path) => old.has(path) && !isDeepStrictEqual(old.get(path), next.get(path)));
  return paths.length > 0 ? `changes ${paths.join(", ")}` : undefined;
};

function readOverrides(extraConfig: unknown): Map<string, unknown[]> {
  if (!isConfigTree(extraConfig)) return new Map();

  const entries = listConfigEntries(extraConfig);
  const listValues = (path: string): unknown[] => entries.filter((entry) => entry.path.join(".") === path);
  return new Map(findConfigOverrides(extraConfig, "server").map(({ path }) => [path, listValues(path)]));
}
