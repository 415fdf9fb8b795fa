// The interface of a store: the adapter to Consul's API for one kind of item. A step is the planned change to one item.

import type { Request, Send } from "../../consul/api/client";
import type { DeclaredItem, ItemRef, LiveItem } from "../../consul/kinds/model";
import type { Step } from "../step";

/** A request, and the steps that it carries out. */
export interface Write {
  readonly steps: readonly Step[];
  readonly request: Request;
}

/** An item to read. */
export interface Lookup extends ItemRef {
  /** The ID that a prepared query had when it was last read. */
  readonly queryId?: string | undefined;
}

/** How one kind of item is read from and written to Consul. */
export interface Store {
  /** Returns those of the items that exist. For services, it also returns the others on their nodes. */
  readonly read: (send: Send, items: readonly Lookup[]) => Promise<LiveItem[]>;
  /** The requests for create, update and delete steps, in order. @param declared all items of the stack */
  readonly writes: (steps: readonly Step[], declared: readonly DeclaredItem[]) => Write[];
}
