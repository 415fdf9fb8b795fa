// Rebuilds a server from its peers, on the same host and disk.

import { holdIfAvailable } from "../../../lib/consul/lock/operation-lock";
import { formatCompactTimestamp } from "../../../lib/util/timestamp";
import { Deployment, openServersDeployment } from "../../deployment/deployment";
import { showProgress } from "../../framework/output";
import type { Plan, Step } from "../../operation/steps";
import { assertControllable, createGate, formatSkipReminder, stopServer } from "./guards";
import { evictServer, readMembership } from "./membership";
import { createStartStep } from "./restart";
import { createSnapshotStep } from "./snapshot";

/**
 * A second run repeats every step. A server that has joined again may still have its old data, for example if its host
 * has rebooted since the first run removed it from Raft.
 */
export async function planReplacement(selected: Deployment, server: string): Promise<Plan> {
  const deployment = await openServersDeployment(selected);
  await assertControllable(deployment, [server]);
  // Throws if there is no leader.
  await readMembership(deployment);

  const errorTitle = `cannot replace ${server}`;
  return {
    title: `Replace ${server} in ${deployment.name}`,
    steps: [
      createSnapshotStep(deployment, errorTitle, [server]),
      createResetStep(deployment, errorTitle, server),
      createStartStep(deployment, [server]),
    ],
    conclusion: `Replaced ${server}. It is a healthy voter.${formatSkipReminder(deployment, [server])}`,
  };
}

/**
 * A voter that forgets its log could help to elect a leader that lacks acknowledged writes. So the server leaves Raft
 * before it loses its data, and returns with a new ID.
 */
function createResetStep(deployment: Deployment, errorTitle: string, server: string): Step {
  const dataDirectory = deployment.servers.getDataDirectory(server);

  return {
    title: `Empty the data directory of ${server}`,
    actions: ["stop Consul and remove the server from Raft", `move its data to ${dataDirectory}/replaced-TIME`],
    run: async (signal, lock) => {
      await createGate(deployment, signal).waitUntilNotNeeded(errorTitle, [server]);
      await stopServer(deployment, server, lock);
      await evictServer(deployment, server, signal);

      await holdIfAvailable(lock);
      signal.throwIfAborted();

      const name = `replaced-${formatCompactTimestamp(new Date())}`;
      const output = await deployment.servers.runInDataDirectory(server, "remote/instance/set-data-aside.sh", [name]);
      if (output.trim() !== "") showProgress(`  kept the old data in ${dataDirectory}/${name}`);
    },
  };
}
