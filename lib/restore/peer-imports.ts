// Consul keeps serving the instances of a dead peer as healthy. After a failover, that peer is the snapshot's source.

import { isDeepStrictEqual } from "util";
import { getAll, Request, Send } from "../consul/api/client";
import { deregister } from "../consul/kinds/catalog";
import { Peering } from "../peering/model";
import { SnapshotSummary } from "../snapshots/summary";

export interface DeadImport {
  readonly peer: string;
  /** Remove the imported nodes. The peering stays, and imports them again if the peer returns. */
  readonly requests: readonly Request[];
}

/** Finds the peers that are disconnected, and whose imported nodes are those of the snapshot. */
export async function findDeadImports(
  send: Send,
  source: SnapshotSummary,
  live: SnapshotSummary,
): Promise<DeadImport[]> {
  const imports = [...live.importedNodes].filter(([, nodes]) =>
    [...nodes].some(([name, node]) => isDeepStrictEqual(source.nodes.get(name), node)),
  );
  const peerings = await getAll<Peering>(
    send,
    imports.map(([peer]) => `peering/${encodeURIComponent(peer)}`),
  );

  return imports
    .filter((_, i) => peerings[i] !== undefined && peerings[i].State !== "ACTIVE")
    .map(([peer, nodes]) => ({
      peer,
      requests: [...nodes.keys()].map((Node) => deregister({ Node, PeerName: peer })),
    }));
}
