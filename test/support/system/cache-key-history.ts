/** Judges the cache's answers by the history of acknowledged writes. Plain values, without I/O. */

/** How a client reads a folder. Each write creates a key in it, deletes an older one, and sets `data` to its version. */
export const readShapes = ["?recurse", "?keys", "data", "data?raw", "?recurse&wait=1s&index=1"] as const;

export type ReadShape = (typeof readShapes)[number];

export interface Read {
  readonly folder: string;
  readonly shape: ReadShape;
  readonly startedAt: number;
  readonly endedAt: number;
  /** The last write that was acknowledged before the read started, or 0. */
  readonly acknowledged: number;
  /** What the only running server had before the read started, or 0. */
  readonly atSurvivor: number;
  /** Whether a server was paused. An agent keeps sending its reads there, until gossip marks that server as failed. */
  readonly hasHungServer: boolean;
  /** The write that the answer shows: 0 for a 404, and undefined for an error. */
  readonly version: number | undefined;
  readonly isStale: boolean;
}

/** The state of the servers at one time. */
export interface ServerSample {
  readonly time: number;
  /** Whether most servers run, and the node's agent knows it. */
  readonly hasMajority: boolean;
  readonly hasLeader: boolean;
}

/** The cache needs this long to notice that servers have returned. */
const noticeMs = 1500;
/** Servers that have had no leader for longer are not known to regain quorum. */
const maxElectionMs = 10_000;
/** A stored folder waits this long for an election. Timers can fire a little early by another process's clock. */
const maxStoredWaitMs = 6000 - 100;

function canRegainQuorum({ startedAt, endedAt }: Read, samples: readonly ServerSample[]): boolean {
  const during = samples.filter(({ time }) => time >= startedAt - noticeMs && time <= endedAt);
  const recent = samples.filter(({ time }) => time >= endedAt - maxElectionMs && time <= endedAt - noticeMs);
  return during.every(({ hasMajority }) => hasMajority) && recent.some(({ hasLeader }) => hasLeader);
}

/** @returns the version of the newest answer that the cache had given to the same request */
function findEarlierAnswer(read: Read, reads: readonly Read[]): number {
  const earlier = reads.filter(
    ({ folder, shape, endedAt }) => folder === read.folder && shape === read.shape && endedAt < read.startedAt,
  );
  return Math.max(0, ...earlier.map(({ version = 0 }) => version));
}

/** Whether it reads a folder that the cache has stored, and has waited as long as such a read may. A watch stores it too. */
function isOverdue(read: Read, reads: readonly Read[]): boolean {
  const storesFolder = ({ folder, shape, startedAt, version }: Read): boolean =>
    folder === read.folder && shape.startsWith("?recurse") && startedAt < read.startedAt && version !== undefined;

  return read.shape === "?recurse" && read.endedAt - read.startedAt >= maxStoredWaitMs && reads.some(storesFolder);
}

function findViolation(read: Read, reads: readonly Read[], samples: readonly ServerSample[]): string | undefined {
  const { version, acknowledged, isStale } = read;
  if (version === undefined || version >= acknowledged) return undefined;

  if (!isStale) return "an outdated answer is not marked as old";
  if (version < findEarlierAnswer(read, reads)) return "the cache had a newer answer";

  const lacksKey = version === 0 || !read.shape.startsWith("data");
  const mustWait = canRegainQuorum(read, samples) && !isOverdue(read, reads);
  if (lacksKey && mustWait) return "a key is missing although the servers can regain quorum";

  const mayMissSurvivor = read.hasHungServer && isOverdue(read, reads);
  if (lacksKey && version < read.atSurvivor && !mayMissSurvivor) return "the surviving server had a newer answer";
  return undefined;
}

export function listViolations(reads: readonly Read[], samples: readonly ServerSample[]): string[] {
  return reads.flatMap((read) => {
    const violation = findViolation(read, reads, samples);
    return violation === undefined ? [] : [`${violation}: ${JSON.stringify(read)}`];
  });
}
