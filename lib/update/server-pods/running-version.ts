import { isNewer } from "../../consul/versions/releases";
import type { RolloutTarget } from "../../consul/versions/upgrade";
import { findConsul } from "../../kubernetes/pod";
import { probeServers, Transport } from "../../transport/transport";
import { hasNoContainer, ServerPod } from "./pod-state";
import { readServerPods, readStatefulSet, StatefulSetRef } from "./stateful-set";

/**
 * An annotation of the StatefulSet: a time until which no server had run. It defaults to the StatefulSet's creation.
 */
export const unusedUntilAnnotation = "consul-unused-until";

/** An annotation of the StatefulSet: the last Consul version with which an update has seen a ready pod. */
export const startedVersionAnnotation = "consul-started-version";

/**
 * How long after the StatefulSet's creation, or after the time in `unusedUntilAnnotation`, a new pod counts as the
 * first with its name. A later pod may have replaced a pod that had written data, so its status cannot prove that no
 * server has run.
 */
const maxCreationDelayMs = 60_000;

export function changesVersion(
  { "consul-version": deployed }: Partial<RolloutTarget>,
  desiredVersion: string,
): boolean {
  return deployed !== undefined && deployed !== desiredVersion;
}

/**
 * The StatefulSet gets a new Consul version before any pod does. If no pod could start with that version, returning to
 * an earlier one is no downgrade. And while some pods are outdated, a further upgrade starts from their version.
 * @returns the target, with the version that the pods have run
 */
export async function withRunningVersion(
  ref: StatefulSetRef,
  deployed: Partial<RolloutTarget>,
  desiredVersion: string,
): Promise<Partial<RolloutTarget>> {
  if (!changesVersion(deployed, desiredVersion)) return deployed;

  const { "consul-version": deployedVersion = "" } = deployed;
  const pods = await readServerPods(ref);
  const version = isNewer(deployedVersion, desiredVersion)
    ? await findVersionOfData(ref, pods, deployedVersion, desiredVersion)
    : findCommonVersion(pods.filter(({ isOutdated }) => isOutdated).map(readVersion));
  return version === undefined ? deployed : { ...deployed, "consul-version": version };
}

/**
 * Finds a version that someone has set with kubectl, which the StatefulSet's annotations do not record.
 * @returns undefined if no running pod has a newer image, or if the desired image is not tagged with Consul's version
 */
export async function findNewerRunningVersion(
  transport: Transport,
  pods: readonly ServerPod[],
  desired: { readonly version: string; readonly image: string | undefined },
): Promise<string | undefined> {
  if (parseImageVersion(desired.image) !== desired.version) return undefined;

  const running = pods.filter((pod) => !hasNoContainer(pod));
  const untagged = running.filter((pod) => readVersion(pod) === undefined).map(({ name }) => name);
  const versions = [...running.map(readVersion), ...(await queryVersions(transport, untagged))];
  return versions.find((version) => version !== undefined && isNewer(version, desired.version));
}

/** For an image such as `consul:2.1`. Empty without a leader, when a new image may be the repair. */
async function queryVersions(transport: Transport, names: readonly string[]): Promise<string[]> {
  if (names.length === 0) return [];

  const hosts = (await transport.list()).filter(({ status }) => status === "Running");
  const servers = await probeServers(transport, hosts, {});
  const samples = servers.flatMap(({ view }) => (view && "samples" in view ? view.samples : []));
  const reported = samples.flatMap(({ health }) => health?.Servers ?? []);
  return reported.filter(({ Name }) => names.includes(Name)).map(({ Version }) => Version);
}

/** The version that has written the servers' data, as far as a downgrade is concerned. Undefined if that is unknown. */
async function findVersionOfData(
  ref: StatefulSetRef,
  pods: readonly ServerPod[],
  deployedVersion: string,
  desiredVersion: string,
): Promise<string | undefined> {
  if (await haveNeverRun(ref, pods)) return desiredVersion;

  // If only one pod has the new version and is down, it may even have crashed with it: the other pods have the data.
  const failed = pods.find((pod) => readVersion(pod) === deployedVersion && hasNoContainer(pod));
  const ofOtherPods = findCommonVersion(pods.filter((pod) => pod !== failed).map(readVersion));
  if (ofOtherPods !== undefined && ofOtherPods !== deployedVersion) return ofOtherPods;

  const recorded = (await readStatefulSet(ref)).metadata.annotations?.[startedVersionAnnotation];
  const started = pods.filter(hasStarted).map(readVersion);
  return findCommonVersion(recorded === undefined ? started : [...started, recorded]);
}

/** Whether no server of the StatefulSet has ever started. */
export async function haveNeverRun(ref: StatefulSetRef, pods: readonly ServerPod[]): Promise<boolean> {
  const { annotations, creationTimestamp } = (await readStatefulSet(ref)).metadata;
  const unusedUntil = Date.parse(annotations?.[unusedUntilAnnotation] ?? creationTimestamp);

  // A pod's status says nothing about the pods that had its name before.
  const isOriginal = ({ object }: ServerPod): boolean =>
    object !== undefined && Date.parse(object.metadata.creationTimestamp) - unusedUntil < maxCreationDelayMs;
  return pods.every((pod) => isOriginal(pod) && hasNoContainer(pod) && !hasStarted(pod));
}

/** Whether Consul runs in this pod, or has run in it. */
function hasStarted({ object }: ServerPod): boolean {
  const { state, restartCount = 0 } = findConsul(object?.status.containerStatuses) ?? {};
  return state?.running !== undefined || state?.terminated !== undefined || restartCount > 0;
}

function readVersion({ object }: ServerPod): string | undefined {
  return parseImageVersion(findConsul(object?.spec.containers)?.image);
}

/** The Consul version in an image's tag. Undefined if the tag is not a version. */
function parseImageVersion(image = ""): string | undefined {
  return /:(\d+\.\d+\.\d+)(@|$)/.exec(image)?.[1];
}

/** Undefined unless all versions are known and equal. */
function findCommonVersion(versions: readonly (string | undefined)[]): string | undefined {
  return new Set(versions).size === 1 ? versions[0] : undefined;
}
