// Cluster peering (docs/operations/peering.md): what a stack declares, and how it labels what it creates in Consul.

/** An entry of consul:peers. */
export interface Peer {
  readonly name: string;
  readonly exportedServices: readonly string[];
  readonly failover: boolean;
}

/** The fields of a peering in Consul's API that are used here. */
export interface Peering {
  readonly ID: string;
  readonly Name: string;
  readonly State: string;
  readonly Meta?: Labels | null;
  /** On the dialing side, the ID of the accepting side's peering. */
  readonly PeerID?: string;
}

export type Labels = Readonly<Record<string, string>>;

/**
 * The label of a peering or config entry that consul:peers manages. It does not name the stack: only the stack of the
 * servers can declare peers, and it also has to clean up what a snapshot of another stack brings along.
 */
export const managedLabel = { key: "managed-by", value: "consul:peers" } as const;

export function isManaged({ Meta }: { readonly Meta?: Labels | null | undefined }): boolean {
  return Meta?.[managedLabel.key] === managedLabel.value;
}

/** The KV key that records what consul:peers has written, so that it can be removed when the setting is gone. */
export const peersRecordKey = "consul-peers/managed";

/** A cluster has one config entry for all of its exports, whoever declares them. */
export const exportsEntryName = "exported-services/default";

/** The name of the prepared query template. `failover-orders` looks up the service `orders`. */
export const failoverQueryName = "failover-";
