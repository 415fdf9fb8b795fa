import { Request } from "../consul/api/client";

export type Action = "create" | "overwrite" | "delete";

/** A change to something other than a key. */
export interface Change {
  readonly kind: "entry" | "query" | "node" | "acl";
  /** Identifies the object as Consul does, among those of all kinds. */
  readonly id: string;
  /** For the user. Not secret. */
  readonly name: string;
  readonly action: Action;
  /** Differs if the live object has changed. Most of these endpoints have no check-and-set. */
  readonly version: string;
  /** May be secret. */
  readonly requests: readonly Request[];
  /** Consul does not always store an empty field as it was written. */
  readonly differsOnlyInEmptyFields?: boolean;
}

/** Something that will not be as in the snapshot, or a side effect of the writes. */
export interface Notice {
  readonly reason:
    | "acl-changed"
    | "acl-link"
    | "detached"
    | "intention-id"
    | "legacy-token"
    | "managed"
    | "node-in-use"
    | "peering"
    | "query-id"
    | "query-token"
    | "session"
    | "unsupported";
  readonly name: string;
}

export interface Differences {
  readonly changes: readonly Change[];
  readonly notices: readonly Notice[];
}

export interface ObjectScope {
  /** Whether the snapshot is of this stack. The contents ledger of another one would not describe this stack's folders. */
  readonly isOwn: boolean;
  /** The `idOf` of the items that keep their value, because a contents folder of this stack declares them. */
  readonly managed: ReadonlySet<string>;
}

/** The names of what differs from the snapshot after the writes. */
export interface WriteResult {
  /** Someone else changed these after the plan. They stay as they are. */
  readonly skipped: readonly string[];
  /** Consul rejected these, or stored something else. Each has the reason after its name. */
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
