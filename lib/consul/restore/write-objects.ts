// Writes the confirmed changes to objects other than keys.

import { retryTransient } from "../../contents/retry";
import { ConsulError, isSuccess, isTransient, Send } from "../client";
import { Change, WriteResult } from "./change";

/**
 * Reads the cluster again before each round, and writes only what is still as the plan saw it. Config entries depend
 * on each other, so a change that Consul rejects is tried again for as long as others succeed.
 * @param listChanges compares the snapshot with the cluster as it is now
 */
export async function writeObjects(
  send: Send,
  confirmed: readonly Change[],
  listChanges: () => Promise<readonly Change[]>,
): Promise<WriteResult> {
  const remaining = new Map(confirmed.map((change) => [identify(change), change.version]));
  const errors = new Map<string, string>();
  const skipped: string[] = [];

  async function writeRound(): Promise<boolean> {
    const current = new Map((await listChanges()).map((change) => [identify(change), change]));
    const due: Change[] = [];

    for (const [id, version] of remaining) {
      const change = current.get(id);
      // A change of several requests alters its own version if it fails halfway.
      if (change && (change.version === version || errors.has(id))) {
        due.push(change);
        continue;
      }
      if (change) skipped.push(id);
      remaining.delete(id);
    }

    const responses = [...(await send(due.flatMap(({ requests }) => requests)))];
    let unavailable: ConsulError | undefined;
    let hasProgressed = false;

    for (const change of due) {
      const rejected = responses.splice(0, change.requests.length).find((response) => !isSuccess(response));
      if (rejected === undefined) {
        remaining.delete(identify(change));
        hasProgressed = true;
      } else if (rejected.status === 200) {
        // A failed check-and-set. The next round finds the new version.
        hasProgressed = true;
      } else {
        const error = new ConsulError(rejected);
        errors.set(identify(change), error.message);
        if (isTransient(error)) unavailable = error;
      }
    }
    if (unavailable) throw unavailable;
    return hasProgressed;
  }

  while (remaining.size > 0 && (await retryTransient(writeRound)));
  return { skipped, failed: [...remaining.keys()].map((id) => `${id}: ${errors.get(id) ?? "not written"}`) };
}

function identify({ kind, name }: Change): string {
  return kind === "acl" ? name : `${kind} ${name}`;
}
