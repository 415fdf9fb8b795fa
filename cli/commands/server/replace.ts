// Rebuilds a server from its peers, on the same host and disk.

import { holdIfAvailable } from "../../../lib/consul/operation-lock";
import { formatCompactTimestamp } from "../../../lib/timestamp";
import { showProgress } from "../../framework/output";
import type { Plan, Step } from "../../operation/steps";
import { evictServer, Membership, readMembership } from "./membership";
import { createStartStep } from "./restart";
import { assertControllable, createGate, formatSkipReminder, Session } from "./session";
import { createSnapshotStep } from "./snapshot";

export async function planReplacement(session: Session, server: string): Promise<Plan> {
  await assertControllable(session, [server]);

  const subject = `${server} in ${session.stack.name}`;
  const start = createStartStep(session, [server]);
  const conclusion = `Replaced ${server}. It is a healthy voter.${formatSkipReminder(session, [server])}`;

  if (isAwaitingPromotion(await readMembership(session), server)) {
    return { title: `Resume the replacement of ${subject}`, steps: [start], conclusion };
  }

  const errorTitle = `cannot replace ${server}`;
  const steps = [
    createSnapshotStep(session, errorTitle, [server]),
    createResetStep(session, errorTitle, server),
    start,
  ];
  return { title: `Replace ${subject}`, steps, conclusion };
}

/** Autopilot adds a new server as a non-voter, and promotes it once it has been healthy for 10 s. */
function isAwaitingPromotion({ health }: Membership, server: string): boolean {
  return health.some(({ Name, Healthy, Voter }) => Name === server && Healthy && !Voter);
}

/**
 * A voter that forgets its log could help to elect a leader that lacks acknowledged writes. So the server leaves Raft
 * before it loses its data, and returns with a new ID.
 */
function createResetStep(session: Session, errorTitle: string, server: string): Step {
  const { control } = session;
  const dataDirectory = control.getDataDirectory(server);

  return {
    title: `Empty the data directory of ${server}`,
    actions: ["stop Consul and remove the server from Raft", `move its data to ${dataDirectory}/replaced-TIME`],
    run: async (signal) => {
      await createGate(session, signal).waitUntilNotNeeded(errorTitle, [server]);
      await control.stop(server);
      await evictServer(session, server, signal);

      if (session.lock) await holdIfAvailable(session.lock);
      signal.throwIfAborted();

      const name = `replaced-${formatCompactTimestamp(new Date())}`;
      const output = await control.runInDataDirectory(server, "instance/set-data-aside.sh", [name]);
      if (output.trim() !== "") showProgress(`  kept the old data in ${dataDirectory}/${name}`);
    },
  };
}
