// Reads the node and checks of an external service. Such a service is declared as a catalog registration, which also
// describes the node that it shares with other services.

import { Item, ItemRef, Json, omit, splitName, Value } from "./model";

export const nodeFields = ["ID", "Address", "NodeMeta", "TaggedAddresses", "Locality"];

/** The check that every node with a Consul agent has. */
export const agentCheckId = "serfHealth";

export interface Check extends Json {
  readonly CheckID: string;
  readonly ServiceID?: string;
}

/** Lower case, because node names are case-insensitive. */
export function nodeOf({ name }: ItemRef): string {
  return splitName(name)[0].toLowerCase();
}

/** The definitions of a registration's checks, sorted by ID, without their current results. */
export function checksOf(registration: Value | undefined): Check[] {
  const { Check, Checks } = (registration ?? {}) as { Check?: Json | null; Checks?: readonly Json[] | null };
  return [...(Check ? [Check] : []), ...(Checks ?? [])]
    .map((check) => ({
      ...omit(check, "Node", "Status", "Output", "ServiceName", "ServiceTags", "Type"),
      CheckID: String(check.CheckID ?? check.Name),
    }))
    .sort((a, b) => (a.CheckID < b.CheckID ? -1 : 1));
}

/** The IDs of the checks that an item declares for its node. Undefined if it is not a service. */
export function nodeCheckIds({ kind, value }: Item): string[] | undefined {
  if (kind !== "services") return undefined;
  return checksOf(value).flatMap(({ CheckID, ServiceID }) => (ServiceID ? [] : [CheckID]));
}
