// Delays an update of the servers' StatefulSet or Secret until it is safe. On its own, Kubernetes would replace a server
// while another one is down, or while nodes have different gossip keys. Kubernetes makes those changes, and not a step,
// so each `prepare…` function takes the lock for it.

import { podCertificateDates } from "../../consul/commands";
import { podLayout } from "../../pod/pod";
import { serverSnapshotDirs } from "../../snapshots/snapshots";
import { getRolloutTarget, RolloutTarget, validateTargetChange } from "../../consul/versions/upgrade";
import { formatDocsPath } from "../../util/hints";
import type { HealthyCheck } from "../../transport/quorum-gate";
import { CertificateMonitor, CertificateMonitorArgs } from "../certificate-monitor";
import { createUpdateGate } from "../gate";
import { checkLogStore } from "../guards/log-store";
import { listUsableHosts, skipsAllServers } from "../hosts";
import { planRotationStep, RotationStep } from "../rotation";
import { runStep } from "../run";
import { beginUpdate } from "../servers";
import { steps } from "../steps";
import type { RemoteUpdate, ServersUpdate } from "../update";

/** The version and generations that the StatefulSet has now. */
type Deployed = Partial<RolloutTarget>;

const updateBlocked = "cannot update the servers";

export function createPodUpdate(args: Omit<ServersUpdate, "gate"> & CertificateMonitorArgs): RemoteUpdate {
  const certificates = new CertificateMonitor(args, podCertificateDates);
  return { ...args, certificates, gate: createUpdateGate({ ...args, certificates }) };
}

/** Rejects a skipped step of an upgrade or a rotation. It sends no request, so a preview can call it. */
export function checkTargetChange({ settings }: RemoteUpdate, deployed: Deployed): void {
  const error = validateTargetChange(deployed, getRolloutTarget(settings));
  if (error !== undefined && settings.gate.skip.length === 0) throw new Error(`${updateBlocked}: ${error}`);
}

/**
 * Waits until the servers can be replaced one at a time. Also gives autopilot the desired number of servers, so that
 * a server removed by a scale-down leaves the cluster permanently when it stops (lib/pod/before-stop.sh).
 * @throws an error with the cause and the fix. No pod has been changed in that case.
 */
export async function prepareStatefulSetUpdate(
  update: RemoteUpdate,
  deployed: Deployed,
  changesPods = true,
): Promise<void> {
  await update.lock?.take();
  await beginUpdate(update, deployed);
  if (!changesPods) return;

  await update.certificates.waitUntilValid();
  await rejectExpiredCertificates(update);
  await checkLogStore(update, podLayout.dataDir);

  const rotationStep = planRotationStep(update, deployed);
  await passGate(update, rotationStep, { beforeRestart: true });

  const upgrade = { deployedVersion: deployed["consul-version"], directory: serverSnapshotDirs.kubernetes };
  const tookSnapshot = await runStep(update, steps.takeUpgradeSnapshot, upgrade);
  if (tookSnapshot) await passGate(update, rotationStep, { beforeRestart: true });
}

/**
 * Once the Secret has changed, a server that restarts has the new credentials, so this cannot leave its checks to the
 * StatefulSet, which comes later. Only a rotation step needs healthy servers: new certificates may be what repairs them.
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

  const rotationStep = planRotationStep(update, deployed);
  if (rotationStep) await passGate(update, rotationStep, { beforeRestart: false });
}

async function passGate(
  update: RemoteUpdate,
  rotationStep: RotationStep | undefined,
  query: { beforeRestart: boolean },
): Promise<void> {
  const { gate, lock, log } = update;
  if (skipsAllServers(update)) return bypassGate(update, rotationStep);

  const whenHealthy: HealthyCheck = async (_cluster, hosts) => {
    const activeHosts = gate.filterActiveHosts(hosts);
    const reasons = (await rotationStep?.(activeHosts)) ?? [];
    if (reasons.length === 0) await runStep(update, steps.setMinQuorum, activeHosts);
    return { reasons };
  };
  await gate.waitUntilHealthy(updateBlocked, undefined, whenHealthy, query);
  await lock?.confirm();
  log.progress("servers: all are healthy voters");
}

/** Prepares the rollout on a best-effort basis. */
async function bypassGate(update: RemoteUpdate, rotationStep: RotationStep | undefined): Promise<void> {
  update.log.warn("updating the servers without quorum checks, because consul:gate.skip lists all of them");

  const hosts = await listUsableHosts(update);
  try {
    await runStep(update, steps.setMinQuorum, hosts);
    await rotationStep?.(hosts);
  } catch (error) {
    update.log.warn(`could not update autopilot's server count and the gossip keyring: ${(error as Error).message}`);
  }
}

async function rejectExpiredCertificates({ certificates }: RemoteUpdate): Promise<void> {
  const expiredServers = await certificates.findExpiredServers();
  if (expiredServers.length === 0) return;

  throw new Error(
    `${updateBlocked}: the certificates of ${expiredServers.join(", ")} have expired, so new pods could not ` +
      "connect to them. Add all servers to consul:gate.skip and follow " +
      formatDocsPath("runbooks/certificate-expired.md#renew-expired-certificates-in-kubernetes"),
  );
}
