// Consul keeps serving the instances of a dead peer as healthy. After a failover, that peer is the snapshot's source.

import { getAll, Request, Send } from "../client";
import { Peering } from "../peering/model";
import { SnapshotSummary } from "../snapshots/summary";
import { deregister } from "./node-changes";
import { NodeListing } from "./objects";

export interface DeadImport {
  readonly peer: string;
  /** Remove the imported nodes. The peering stays, and imports them again if the peer returns. */
  readonly requests: readonly Request[];
}

/** Finds the peers that are disconnected, and whose imported nodes are those of the snapshot. */
export async function findDeadImports(send: Send, source: SnapshotSummary): Promise<DeadImport[]> {
  const [peerings = []] = await getAll<Peering[]>(send, ["peerings"]);
  const peers = peerings.filter(({ State }) => State !== "ACTIVE").map(({ Name }) => Name);
  const imports = await getAll<NodeListing[]>(
    send,
    peers.map((peer) => `catalog/nodes?peer=${encodeURIComponent(peer)}`),
  );

  const isOfSource = ({ Node, ID, Address }: NodeListing): boolean => {
    const saved = source.nodes.get(Node.toLowerCase());
    return saved?.ID === ID && saved.Address === Address;
  };
  return peers.flatMap((peer, i) => {
    const nodes = imports[i] ?? [];
    if (!nodes.some(isOfSource)) return [];
    return [{ peer, requests: nodes.map(({ Node }) => deregister({ Node, PeerName: peer })) }];
  });
}
