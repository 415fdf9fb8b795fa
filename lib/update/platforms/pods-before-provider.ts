// Runs in resource hooks, before the Kubernetes provider updates the servers' StatefulSet or Secret. The provider's
// write is not one of the steps in steps.ts, which take the cluster's lock themselves, so each `prepare…` function
// takes the lock for that write. pods-after-provider.ts replaces the pods afterwards.

import { podCertificateDates } from "../../consul/commands";
import { podLayout } from "../../pod/pod";
import { serverSnapshotDirs } from "../../snapshots/snapshots";
import { getRolloutTarget, RolloutTarget, validateTargetChange } from "../../consul/versions/upgrade";
import type { HealthyCheck } from "../../transport/quorum-gate";
import { CertificateMonitor, CertificateMonitorArgs } from "../certificate-monitor";
import { createUpdateGate } from "../gate";
import { checkLogStore } from "../guards/log-store";
import { skipsAllServers } from "../hosts";
import { prepareRotation } from "../rotation";
import { runStep } from "../run";
import { hasNoContainer } from "../server-pods/pod-state";
import { findNewerRunningVersion } from "../server-pods/running-version";
import { readServerPods, StatefulSetRef } from "../server-pods/stateful-set";
import { beginUpdate } from "../servers";
import { steps } from "../steps";
import type { RemoteUpdate, ServersUpdate } from "../update";
import { withPodGate } from "./pods-after-provider";

/** The Consul version and the generations of the CA, gossip key and tokens, as the StatefulSet has them now. */
export type Deployed = Partial<RolloutTarget>;

const updateBlocked = "cannot update the servers";

export function createPodUpdate(args: Omit<ServersUpdate, "gate"> & CertificateMonitorArgs): RemoteUpdate {
  const certificates = new CertificateMonitor(args, podCertificateDates);
  return { ...args, certificates, gate: createUpdateGate({ ...args, certificates }) };
}

/**
 * Rejects a downgrade, or an upgrade or rotation that leaves out a stage. It sends no request, so a preview can call
 * it.
 */
export function checkTargetChange({ settings }: RemoteUpdate, deployed: Deployed): void {
  const error = validateTargetChange(deployed, getRolloutTarget(settings));
  if (error !== undefined && settings.gate.skip.length === 0) throw new Error(`${updateBlocked}: ${error}`);
}

export interface StatefulSetChange {
  /** Undefined under Pulumi's mocks, which have no cluster. */
  readonly ref: StatefulSetRef | undefined;
  /** The desired image of Consul's container. */
  readonly image?: string | undefined;
  readonly changesTemplate: boolean;
  readonly changesCount: boolean;
}

/**
 * Runs the guards and takes the upgrade snapshot. They cannot wait for the rollout: as soon as the provider has updated
 * the StatefulSet, any pod that Kubernetes recreates gets the new template.
 * @throws an error with the cause and the fix. No pod has been changed in that case.
 */
export async function prepareStatefulSetUpdate(
  update: RemoteUpdate,
  deployed: Deployed,
  { ref, image, changesTemplate, changesCount }: StatefulSetChange,
): Promise<void> {
  await update.lock?.take();
  await beginUpdate(update, deployed);
  if (!changesTemplate && !changesCount) return;

  await update.certificates.waitUntilValid();
  await checkLogStore(update, podLayout.dataDir);
  await prepareRotation(update, deployed);

  const pods = ref === undefined ? [] : await readServerPods(ref);
  const newerVersion = await findNewerRunningVersion(update.transport, pods, {
    version: update.settings.version,
    image,
  });
  if (newerVersion !== undefined) checkTargetChange(update, { ...deployed, "consul-version": newerVersion });

  const down = pods.find(hasNoContainer)?.name;
  const upgrade = { deployedVersion: deployed["consul-version"], directory: serverSnapshotDirs.kubernetes, down };
  await runStep(update, steps.takeUpgradeSnapshot, upgrade);

  if (changesCount) await prepareScaling(withPodGate(update, pods));
}

/**
 * Waits until the servers are healthy, and sets autopilot's min_quorum to the new number of servers. In a scale-down,
 * Kubernetes itself stops the surplus pods. Their preStop hook (lib/host/server-pod/before-stop.sh) compares the pod's
 * ordinal with min_quorum to decide whether the server leaves the cluster permanently.
 */
async function prepareScaling(update: RemoteUpdate): Promise<void> {
  const { gate, lock } = update;
  if (skipsAllServers(update)) return;

  const setMinQuorum: HealthyCheck = async (_cluster, hosts) => {
    await runStep(update, steps.setMinQuorum, gate.filterActiveHosts(hosts));
    return { reasons: [] };
  };
  await gate.waitUntilHealthy(updateBlocked, undefined, setMinQuorum, { beforeRestart: true });
  await lock?.confirm();
}

/**
 * Runs the guards before the Secret changes. The StatefulSet's hook comes too late for that: as soon as the Secret has
 * changed, a server that restarts gets the new credentials. The servers need not be healthy, because new certificates
 * may be what repairs them.
 * @param readDeployed resolves to undefined if there is no StatefulSet
 */
export async function prepareSecretUpdate(
  update: RemoteUpdate,
  readDeployed: () => Promise<Deployed | undefined>,
): Promise<void> {
  await update.lock?.take();
  const deployed = await readDeployed();
  if (deployed === undefined) return;

  checkTargetChange(update, deployed);
  await beginUpdate(update, deployed);
  await update.certificates.waitUntilValid();
  await prepareRotation(update, deployed);
}
