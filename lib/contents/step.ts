// The types of a sync plan. It has one step per item, decided from the folders, Consul and the ledger.

import type { Collision } from "./collisions";
import type { LedgerRecord } from "./ledger";
import type { DeclaredItem, ItemRef, LiveItem } from "../consul/kinds/model";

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
  /** A hotfix: the item was changed in Consul or by `push`, and its file has not changed since the last update. */
  | "keep"
  /** Writing would destroy a value that this stack did not write. */
  | "conflict";

/** What the folders, the ledger and Consul have for one item. */
export interface ItemState extends ItemRef {
  readonly folder: string;
  /** What the stack declares. Undefined if it does not declare the item. */
  readonly declared?: DeclaredItem | undefined;
  /** This stack's ledger record. Undefined if it does not manage the item. */
  readonly record?: LedgerRecord | undefined;
  /** What Consul has. Undefined if the item does not exist, or is ignored and was not read. */
  readonly live?: LiveItem | undefined;
  readonly collision?: Collision | undefined;
}

export interface Decision {
  readonly action: Action;
  /** Why the item is in conflict, is kept, or is not deleted. */
  readonly reason?: string;
  /** The conflict that a forced write overrides. */
  readonly overridden?: string;
}

/** The plan for one item: its state, and what to do about it. */
export type Step = ItemState & Decision;

export function isWrite({ action }: Decision): boolean {
  return action === "create" || action === "update" || action === "delete";
}
