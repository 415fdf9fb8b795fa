import { readCluster } from "../../../lib/snapshots/cluster";
import { saveOnServer } from "../../../lib/snapshots/files";
import type { Deployment } from "../../deployment/deployment";
import { showProgress } from "../../framework/output";
import { abandonOnAbort } from "../../framework/signals";
import type { Step } from "../../operation/steps";
import { prepareLocalSnapshots } from "../../snapshots/data-loss";
import { getSnapshotDirectory } from "../../snapshots/directory";
import { createGate } from "./guards";

const leaderWaitSeconds = 60;

/** @param doomed the servers that will lose their data, and so must not store the snapshot */
export function createSnapshotStep(deployment: Deployment, errorTitle: string, doomed: readonly string[]): Step {
  return {
    title: "Take a safety snapshot",
    actions: [`wait until the cluster keeps quorum without ${doomed.join(" and ")}`, "save it on another server"],
    run: async (signal) => {
      const gate = createGate(deployment, signal);
      await gate.waitUntilNotNeeded(errorTitle, doomed);

      const avoid = [...doomed, ...deployment.settings.gate.skip];
      const { leader, clusterId } = await abandonOnAbort(signal, () =>
        readCluster(deployment.servers, { waitSeconds: leaderWaitSeconds, avoid }),
      );
      prepareLocalSnapshots(deployment, clusterId);

      // A follower forwards the request, which is less reliable.
      const hosts = gate.filterActiveHosts(await deployment.servers.list(), ...doomed);
      const host = hosts.find(({ name }) => name === leader?.name) ?? hosts[0];
      const file =
        host &&
        (await abandonOnAbort(signal, () =>
          saveOnServer(deployment.servers, host, getSnapshotDirectory(deployment), "safety"),
        ));
      if (file === undefined) throw new Error(`${errorTitle}: no server reported a snapshot`);

      showProgress(`  saved ${file.id}`);
    },
  };
}
