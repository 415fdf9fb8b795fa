import { Request } from "../client";

export type Action = "create" | "overwrite" | "delete";

/** A change to something other than a key. */
export interface Change {
  readonly kind: "entry" | "query" | "node" | "acl";
  /** Unique among the changes of its kind. Not secret. */
  readonly name: string;
  readonly action: Action;
  /** Differs if the live object has changed. Most of these endpoints have no check-and-set. */
  readonly version: string;
  /** May be secret. */
  readonly requests: readonly Request[];
}

/** The names of what was not written. */
export interface WriteResult {
  /** Someone else changed these after the plan. They stay as they are. */
  readonly skipped: readonly string[];
  /** Consul rejected these. Each has the reason after its name. */
  readonly failed: readonly string[];
}

export function selectAction(saved: unknown, live: unknown): Action {
  if (saved === undefined) return "delete";
  return live === undefined ? "create" : "overwrite";
}

/** Pairs the objects of a snapshot with those of the cluster. At most one side of a pair is undefined. */
export function pairByName<T>(
  saved: readonly T[],
  live: readonly T[],
  getName: (object: T) => string,
): { name: string; saved: T | undefined; live: T | undefined }[] {
  const index = (objects: readonly T[]) => new Map(objects.map((object) => [getName(object), object]));
  const [savedByName, liveByName] = [index(saved), index(live)];

  const names = new Set([...savedByName.keys(), ...liveByName.keys()]);
  return [...names].map((name) => ({ name, saved: savedByName.get(name), live: liveByName.get(name) }));
}
