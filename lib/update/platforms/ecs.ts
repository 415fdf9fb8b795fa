// Updates Consul servers on ECS one at a time, while the others keep quorum.

import { setTimeout as sleep } from "timers/promises";
import { certificateDates } from "../../consul/commands";
import { isConsulDown } from "../../consul/quorum";
import { getUpdateEffect, InstanceDiff, needsStoppedInstance } from "../../instance/diff";
import { getInstanceLayout } from "../../consul/config/instance-layout";
import type { Tags } from "../../instance/tags";
import type { UserData } from "../../instance/user-data";
import { isSameVersion } from "../../consul/versions/releases";
import { serverSnapshotDirs } from "../../snapshots/snapshots";
import { getRolloutTarget, validateTargetChange, validateVersionChange } from "../../consul/versions/upgrade";
import { probeServers } from "../../transport/transport";
import { warnOfAclDrift } from "../acl-drift";
import { CertificateMonitor, CertificateMonitorArgs } from "../certificate-monitor";
import { createUpdateGate } from "../gate";
import { checkLogStore } from "../guards/log-store";
import { isServerDown } from "../hosts";
import { changesSigningCa, planRotationStep, prepareRotation } from "../rotation";
import { runOnce, runStep } from "../run";
import { beginUpdate, repairManagementToken } from "../servers";
import { steps } from "../steps";
import type { EcsUpdate } from "../update";
import {
  hasOtherAddress,
  repairDownServers,
  repairSkippedServer,
  sendMissingPrograms,
  snapshotBeforeRepair,
  startIfStoppedByUpdate,
} from "./ecs-repair";

/** @param userData returns the desired user data, by server */
export function createEcsUpdate(
  args: Omit<EcsUpdate, "gate" | "certificates" | "getUserData" | "stoppedServers"> & CertificateMonitorArgs,
  userData: ReadonlyMap<string, () => Promise<UserData>>,
): EcsUpdate {
  const certificates = new CertificateMonitor(args, certificateDates);
  const gate = createUpdateGate({ ...args, certificates }, (servers, blockers) =>
    repairDownServers(update, servers, blockers),
  );

  // The gate runs in a hook, which may hold up the resources that another server's user data depends on. So this waits
  // for the user data only briefly, and returns undefined otherwise.
  async function getUserData(server: string): Promise<UserData | undefined> {
    const timer = new AbortController();
    const timeout = sleep(args.pollIntervalMs, undefined, { signal: timer.signal });
    return Promise.race([userData.get(server)?.(), timeout]).finally(() => timer.abort());
  }

  const update: EcsUpdate = { ...args, certificates, gate, getUserData, stoppedServers: new Set() };
  return update;
}

/** Returns the order of the update. The servers from `listUrgentServers` and those in gate.skip come first. */
export function sortServers({ transport: { names }, gate }: EcsUpdate, urgent: readonly string[]): string[] {
  const first = names.filter((name) => urgent.includes(name) || gate.isSkipped(name));
  return [...first, ...names.filter((name) => !first.includes(name))];
}

/**
 * Lists the servers that must be updated first, because they may need the provider's change to become healthy, and
 * every other server's gate would wait for them. The first group that is not empty is returned: the servers without an
 * instance, the stopped instances, the instances whose address changes, or the servers whose Consul is down.
 */
export async function listUrgentServers(update: EcsUpdate): Promise<string[]> {
  // If the ECS API fails, the quorum gate reports the failure before any server stops.
  const instances = await update.transport.list().catch(() => []);

  const missing = instances.filter(({ status }) => status === "missing");
  const stopped = instances.filter(({ status }) => status === "Stopped");
  const moving = instances.filter((instance) => hasOtherAddress(update, instance));
  const urgent = [missing, stopped, moving].find((group) => group.length > 0);
  if (urgent !== undefined) return urgent.map(({ name }) => name);

  const servers = await probeServers(update.transport, instances, { lost: update.settings.gate.skip }).catch(() => []);
  return servers.filter(({ view }) => isConsulDown(view)).map(({ name }) => name);
}

/** Rejects a skipped step of an upgrade or a rotation. It sends no request, so a preview can call it. */
export function checkTargetChange({ settings, gate }: EcsUpdate, server: string, oldTags: Tags): void {
  const error = validateTargetChange(oldTags, getRolloutTarget(settings));
  if (error === undefined || gate.isSkipped(server)) return;

  const hint = error.startsWith("cannot downgrade")
    ? ". If the first deployment could not install it, run `pulumi up --skip-preview`, which checks that on the servers"
    : "";
  throw new Error(`cannot update ${server}: ${error}${hint}`);
}

export async function updateServer(
  update: EcsUpdate,
  server: string,
  diff: InstanceDiff,
  userData: UserData,
): Promise<void> {
  const { settings, gate, log } = update;
  const { oldTags, newTags, stoppingInputs } = diff;
  await beginUpdate(update, oldTags);

  const effect = getUpdateEffect(oldTags, newTags, stoppingInputs);
  if (effect === "none") return;

  // Take the lock before the checks, so that no other operation can invalidate their results before the server changes.
  await update.lock?.take();
  await checkLogStore(update, getInstanceLayout(settings.version).dataDir);
  await update.certificates.waitUntilValid();
  await warnOfAclDrift(update);
  // Certificates from a new CA must wait until all nodes trust it. In that case, each server gets its certificate with
  // its own configuration, below.
  if (!changesSigningCa(oldTags, getRolloutTarget(settings))) await runStep(update, steps.renewCertificates);

  // Repair the servers in gate.skip first, because this server's gate may not pass while another server is broken.
  if (!gate.isSkipped(server)) await repairSkippedServers(update, update.transport.names);

  const change = stoppingInputs.length > 0 ? stoppingInputs.join(", ") : "configuration";
  const passGate = () => prepareToStopInstance(update, server, oldTags, change);
  const { "consul-version": deployedVersion } = oldTags;
  // A server whose Consul is down skips the gate. The gate would wait for that server to recover, but its repair may be
  // the change that the provider makes next, such as a new image.
  const isDown = effect === "stop" && !gate.isSkipped(server) && (await isServerDown(update, server));

  if (effect === "reload") {
    await prepareRotation(update, oldTags, server);
    // If an earlier update has left the instance stopped, start it here. The gate would do that, but a reload skips the
    // gate.
    if (!gate.isSkipped(server) && (await startIfStoppedByUpdate(update, server, userData))) return;
  } else if (isDown) {
    log.info(`${server}: Consul is not running, so the instance is safe to stop`);
    await snapshotBeforeRepair(update, server, deployedVersion);
  } else {
    await passGate();
    const upgrade = { deployedVersion, directory: serverSnapshotDirs.ecs };
    const tookSnapshot = await runStep(update, steps.takeUpgradeSnapshot, upgrade);
    if (tookSnapshot) await passGate();
  }

  const restartMode = deployedVersion === settings.version ? "restart" : "upgrade";
  const mode = effect === "reload" ? "reload" : restartMode;
  // Consul cannot bind to an address that the instance does not have yet.
  const appliesAtBoot = isDown || stoppingInputs.includes("privateIp");

  try {
    if (!appliesAtBoot) await runStep(update, steps.configureInstance, server, userData, mode, passGate);
    else if (!isDown) await runStep(update, steps.validateUserData, server, userData);

    const mustStop = appliesAtBoot || needsStoppedInstance(diff);
    if (mustStop) await runStep(update, steps.stopInstance, server, userData);
  } catch (error) {
    // A server in gate.skip must not hold up the rollout. Later runs check its configuration again.
    if (!gate.isSkipped(server)) throw error;
    log.warn(`${(error as Error).message}; continuing because ${server} is listed in consul:gate.skip`);
  }
}

/** @param change what is being changed, for the error message */
export async function prepareToStopInstance(
  update: EcsUpdate,
  server: string,
  oldTags: Tags,
  change: string,
): Promise<void> {
  const rotationStep = planRotationStep(update, oldTags);
  await repairManagementToken(update);

  await runStep(update, steps.prepareToStop, server, change, async (cluster, hosts) => {
    for (const version of new Set(cluster.versions.values())) {
      const error = validateVersionChange(version, update.settings.version);
      if (error !== undefined) return { reasons: [error], final: true };
    }

    // A new image drops a server's programs, such as the one that sends alerts. Send them again before the next server
    // stops, or in the end no server could send an alert.
    const sent = await sendMissingPrograms(update, cluster);
    if (sent.length > 0) return { reasons: sent };

    return { reasons: (await rotationStep?.(update.gate.filterActiveHosts(hosts, server))) ?? [] };
  });
}

/**
 * Ends when every server is a healthy voter with the target version and configuration. Repairs drift: a server whose
 * tags are current but which runs a different configuration is updated again.
 * @param userData of all servers, in the order of `transport.names`
 * @param updatedServers the servers that `--target` has not excluded, and whose instance has not drifted
 */
export async function convergeServers(
  update: EcsUpdate,
  userData: readonly UserData[],
  updatedServers: readonly string[],
): Promise<void> {
  const { gate, log } = update;
  const { names } = update.transport;

  const skipped = names.filter((name) => gate.isSkipped(name));
  if (skipped.length > 0) {
    log.warn(`skipping health checks for ${skipped.join(", ")}: listed as lost in consul:gate.skip`);
  }

  const excluded = names.filter((name) => !updatedServers.includes(name));
  if (excluded.length > 0) {
    log.warn(
      `${excluded.join(", ")}: still different from the settings, because of --target or a change outside Pulumi; ` +
        "run `pulumi up` again, without --target",
    );
  }

  await repairManagementToken(update);
  await repairSkippedServers(update, updatedServers);

  // Even a run without changes replaces expiring certificates, unless --target excluded servers: an excluded server may
  // not trust a new CA yet.
  const renewal = excluded.length === 0 ? runStep(update, steps.renewCertificates) : undefined;
  const [outdated] = await Promise.all([settleCluster(update, userData, []), renewal]);

  const servers = updatedServers.flatMap((name) => {
    const desired = userData[names.indexOf(name)];
    return desired && !gate.isSkipped(name) ? [{ name, desired }] : [];
  });

  const drifted = servers.filter(({ name }) => outdated.includes(name));
  if (drifted.length > 0) {
    await update.certificates.waitUntilValid();
    for (const { name, desired } of drifted) {
      const passGate = () => prepareToStopInstance(update, name, {}, "configuration");
      await runStep(update, steps.configureInstance, name, desired, "reload", passGate);
    }
    await settleCluster(update, userData, updatedServers);
  }

  await Promise.all(servers.map(({ name, desired }) => runStep(update, steps.restoreUserData, name, desired)));
}

/** The servers in gate.skip are updated first, so the provider has already changed their instances when this runs. */
async function repairSkippedServers(update: EcsUpdate, candidates: readonly string[]): Promise<void> {
  for (const name of candidates.filter((candidate) => update.gate.isSkipped(candidate))) {
    const passGate = () => prepareToStopInstance(update, name, {}, "configuration");
    await runOnce(update, `repair ${name}`, () => repairSkippedServer(update, name, passGate));
  }
}

/**
 * Waits until every server is a healthy voter with the target version, and corrects autopilot's min_quorum.
 * @param mustBeCurrent servers that must also run their desired configuration before the deadline
 * @returns the other servers that run an outdated configuration
 */
async function settleCluster(
  update: EcsUpdate,
  userData: readonly UserData[],
  mustBeCurrent: readonly string[],
): Promise<readonly string[]> {
  const { names } = update.transport;
  const targetVersion = update.settings.version;
  const expected = names.filter((name) => !update.gate.isSkipped(name));
  let outdated: readonly string[] = [];

  await update.gate.waitUntilHealthy("not all servers are healthy", undefined, async (cluster, hosts) => {
    const minQuorumIsWrong = cluster.minQuorum !== 0 && cluster.minQuorum !== names.length;
    if (minQuorumIsWrong) await runStep(update, steps.setMinQuorum, update.gate.filterActiveHosts(hosts));

    outdated = expected.filter((name) => cluster.configDigests.get(name) !== userData[names.indexOf(name)]?.config);

    const reasons = await sendMissingPrograms(update, cluster);
    for (const name of expected) {
      const isOutdated = outdated.includes(name);
      // This server gets the target version later, together with its configuration.
      if (isOutdated && !mustBeCurrent.includes(name)) continue;

      const version = cluster.versions.get(name) ?? targetVersion;
      if (!isSameVersion(version, targetVersion)) {
        reasons.push(`${name} runs Consul ${version}, not ${targetVersion}`);
      }
      if (isOutdated) reasons.push(`${name} is not running its new configuration`);
    }
    return { reasons };
  });
  return outdated;
}
