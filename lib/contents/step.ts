import type { Collision } from "./collisions";
import type { LedgerRecord } from "./ledger";
import type { DeclaredItem, ItemRef, LiveItem } from "./model";

type Action =
  | "create"
  | "update"
  | "delete"
  /** Consul already has the declared value. Only the ledger may change. */
  | "adopt"
  /** Stop managing the item and leave it in Consul. */
  | "release"
  /** Keep the item until the stack that now declares it adopts it. */
  | "transfer"
  /** The item is no longer declared, but this run does not prune. */
  | "skip"
  /** Writing would destroy a value that this stack did not write. */
  | "conflict";

/** What the folders, the ledger and Consul have for one item. */
export interface ItemState extends ItemRef {
  readonly folder: string;
  readonly declared?: DeclaredItem | undefined;
  /** This stack's record. */
  readonly record?: LedgerRecord | undefined;
  readonly live?: LiveItem | undefined;
  readonly collision?: Collision | undefined;
}

export interface Decision {
  readonly action: Action;
  /** Why the item is in conflict, or is not deleted. */
  readonly reason?: string;
  /** The conflict that a forced write overrides. */
  readonly overridden?: string;
}

export type Step = ItemState & Decision;

export function isWrite({ action }: Decision): boolean {
  return action === "create" || action === "update" || action === "delete";
}
