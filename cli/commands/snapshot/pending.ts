import { PendingRestore } from "../../../lib/restore/records";
import { RestoreJob } from "./comparison";

/** The root of the agents' certificates. Unknown if an unfinished restore has replaced the CA without telling them. */
export function findAgentsRoot(unfinished: PendingRestore | undefined, live: { rootId: string }): string | undefined {
  return unfinished !== undefined && hasReplacedCa(unfinished, live) ? undefined : live.rootId;
}

export function hasReplacedCa(restore: PendingRestore, { rootId }: { rootId: string }): boolean {
  return rootId !== "" && rootId !== restore.rootId;
}

/** Returns the record of a restore as it is once everything has been written. */
export function createPendingRestore(
  { comparison, args, interrupted, rootId }: RestoreJob,
  run: string,
  safetyId: string,
): PendingRestore {
  const { snapshot, capture, isFullState } = comparison;
  const { digest, counts } = snapshot.summary;

  // An interrupted attempt has left a mix of two states, to which nobody wants to return.
  const first = interrupted?.stage === "writing" ? interrupted : undefined;
  return {
    run,
    id: snapshot.id,
    digest,
    safetyId: first?.safetyId ?? safetyId,
    started: new Date().toISOString(),
    keys: counts.keys,
    args: [...args],
    hasPeerings: isFullState && counts.peerings > 0,
    index: first?.index ?? capture.summary.meta.Index,
    rootId,
  };
}
