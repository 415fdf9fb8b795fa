// What a server reports about itself, as printed by lib/remote/recover/inspect.sh.

/** Identifies an entry of the Raft log. */
export interface LogPosition {
  readonly term: number;
  readonly index: number;
}

export interface ServerReport {
  /** The Raft address, as IP:PORT. */
  readonly address: string;
  /** Undefined if there is no Raft directory. The ID is "" if the file `node-id` is missing or damaged. */
  readonly data: { readonly id: string; readonly sizeKiB: number; readonly freeKiB: number } | undefined;
  /** Undefined if Consul is not responding. The leader is an address, or "" if there is none. */
  readonly raft: { readonly leader: string; readonly peers: readonly string[] } | undefined;
  /** Undefined if Consul is not responding or does not know the management token yet, until `readLogs` has run. */
  readonly lastEntry: LogPosition | undefined;
  /** The Raft addresses to which this server can connect. */
  readonly listening: readonly string[];
  /** Whether an earlier run of `recover` stopped this server and did not finish. */
  readonly isPending: boolean;
  /** Whether such a run may have replaced its Raft data, which cannot be undone once the server has started. */
  readonly isForced: boolean;
  /** The ID of a snapshot that such a run found to be newer than the log. */
  readonly newerSnapshot?: string | undefined;
  /** The SHA-256 digests of the keys in the server's keyring. */
  readonly gossipKeys?: readonly string[];
  /** Whether Consul will replace its Raft configuration at the next start. */
  readonly hasPeersFile: boolean;
}

/** Raft's order of logs: the later term is more recent, and within a term the higher index. Positive if `a` is. */
export function comparePositions(a: LogPosition, b: LogPosition): number {
  return a.term - b.term || a.index - b.index;
}

/** The addresses in a server's own Raft configuration. Empty if it has none, or does not respond. */
export function formatRaftPeers(report: ServerReport | undefined): string {
  return report?.raft?.peers.toSorted().join(" ") ?? "";
}

/** @param address the server's Raft address, unless it runs in a pod, which reports its own */
export function parseReport(output: string, address: string): ServerReport {
  const lines = output.split(/\r?\n/);
  const getAll = (key: string): string[] =>
    lines.filter((line) => line === key || line.startsWith(`${key} `)).map((line) => line.slice(key.length).trim());
  const get = (key: string): string | undefined => getAll(key)[0];

  const [size, leader] = [get("raft-kib"), get("leader")];
  const data = { id: get("id") ?? "", sizeKiB: Number(size), freeKiB: Number(get("free-kib")) };

  return {
    address: address === "" ? (get("address") ?? "") : address,
    data: size === undefined ? undefined : data,
    raft: leader === undefined ? undefined : { leader, peers: getAll("peer") },
    lastEntry: findLastEntry(getAll("entry")),
    listening: getAll("listening"),
    isPending: get("pending") !== undefined,
    isForced: get("pending") !== undefined && get("unchanged") === undefined,
    newerSnapshot: getAll("pending").find((id) => id !== ""),
    gossipKeys: getAll("gossip-key"),
    hasPeersFile: get("peers-file") !== undefined,
  };
}

/** The last entry is in the log, or in the snapshot if the log has been compacted up to it. */
function findLastEntry(entries: readonly string[]): LogPosition | undefined {
  const positions = entries.flatMap((entry) => {
    const [, term, index] = /^(\d+) (\d+)$/.exec(entry) ?? [];
    return term === undefined ? [] : [{ term: Number(term), index: Number(index) }];
  });
  return positions.sort((a, b) => a.index - b.index).at(-1);
}
