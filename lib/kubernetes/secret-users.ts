// Finds and restarts the pods that use a token's Secret. Only a pod shows that it does: admission can add the Secret
// to a pod whose workload does not name it.

import { deriveAccessorId } from "../consul/acl/objects";
import { Pending, poll } from "../util/poll";
import { hasStatus, KubernetesApi } from "./api";
import { listPods } from "./pod-api";
import { Container, findCondition, hasPodEnded, ObjectMeta, Pod, PodSpec } from "./pod";
import { describeBlockers, planRestarts, Restart, startRestart } from "./workload-restart";
import { formatWorkload, getWorkload } from "./workload";

export interface SecretReference {
  readonly namespace: string;
  readonly name: string;
}

/** A running pod. It counts for both tokens if its containers differ, or if that cannot be told. */
interface TokenUser {
  /** Such as `shop/orders-1`. */
  readonly name: string;
  /** It read the Secret before its last change. */
  readonly hasPrevious: boolean;
  readonly hasCurrent: boolean;
}

/** Changing a pod template's annotation restarts its pods. Writing the same value again does not. */
const versionAnnotation = "consul-alicloud/token-accessor-id";

/** The default progress deadline of a Deployment. */
const stallTimeoutMs = 600_000;
const pollIntervalMs = 2000;

/** Leaves out terminating pods, which can remain for as long as their node is down. */
export async function listTokenUsers(api: KubernetesApi, secret: SecretReference): Promise<TokenUser[]> {
  const pods = (await listPodsUsingSecret(api, secret)).filter(({ metadata }) => !metadata.deletionTimestamp);
  if (pods.length === 0) return [];

  const { version, changedAt } = await readTokenVersion(api, secret);
  return pods.map((pod) => {
    const times = listReadTimes(pod, secret.name);
    return {
      name: `${secret.namespace}/${pod.metadata.name}`,
      hasPrevious: !wasRestartedFor(pod, version) && times.some((time) => time <= changedAt),
      hasCurrent: times.some((time) => time >= changedAt),
    };
  });
}

export async function planSecretRestarts(api: KubernetesApi, secret: SecretReference): Promise<Restart[]> {
  return planRestarts(api, secret.namespace, await listPodsUsingSecret(api, secret));
}

/**
 * Rolls the workloads that use a Secret, and waits until no pod is left that started with an earlier value. Does
 * nothing if there is no such pod, so it can be repeated.
 * @param onProgress first gets a lasting line for each workload that the user has to restart
 * @throws if those pods do not go away
 */
export async function restartSecretUsers(
  api: KubernetesApi,
  secret: SecretReference,
  onProgress: (line: string, isTransient: boolean) => void,
  signal: AbortSignal,
): Promise<void> {
  const { version, changedAt } = await readTokenVersion(api, secret);

  const isOutdated = (pod: Pod): boolean =>
    !wasRestartedFor(pod, version) && Date.parse(pod.metadata.creationTimestamp) <= changedAt;
  const listOutdatedPods = async (): Promise<Pod[]> => (await listPodsUsingSecret(api, secret)).filter(isOutdated);

  let outdated = await listOutdatedPods();

  // Kubernetes' timestamps are whole seconds.
  const trigger = { annotations: { [versionAnnotation]: version }, createdBefore: changedAt + 1000 };
  const blocked = new Map<string, Restart>();
  for (const planned of await planRestarts(api, secret.namespace, outdated)) {
    const restart = await startRestart(api, planned, trigger);
    if (restart.blocker !== undefined) blocked.set(formatWorkload(restart.workload), restart);
  }

  const findBlocked = ({ metadata }: Pod) => blocked.get(formatWorkload(getWorkload(metadata)));
  const listBlockers = () => describeBlockers([...new Set(outdated.flatMap((pod) => findBlocked(pod) ?? []))]);
  // The user may restart the containers, and keep the pod.
  const isAwaited = (pod: Pod): boolean =>
    findBlocked(pod) === undefined || listReadTimes(pod, secret.name).some((time) => time <= changedAt);

  outdated = outdated.filter(isAwaited);
  for (const blocker of listBlockers()) onProgress(`warning: ${blocker}`, false);

  const checkProgress = async (): Promise<Pending | undefined> => {
    const countBefore = outdated.length;
    outdated = (await listOutdatedPods()).filter(isAwaited);
    if (outdated.length < countBefore) return undefined;

    const names = outdated.map(({ metadata }) => metadata.name).join(", ");
    const hint = outdated.every(findBlocked) ? "" : " Check why their rollout has stalled.";
    const summary = `these pods in ${secret.namespace} still have the old token, so it stays valid: ${names}.${hint}`;
    return new Pending([summary, ...listBlockers()].join("\n"));
  };

  // The timeout starts again whenever a pod has gone.
  while (outdated.length > 0) {
    await poll(checkProgress, { timeoutMs: stallTimeoutMs, intervalMs: pollIntervalMs, signal });
    onProgress(`pods with the old token: ${outdated.length}`, true);
  }
}

/** @returns the decoded data, and times by the API server's clock */
export async function readSecret(
  api: KubernetesApi,
  { namespace, name }: Pick<SecretReference, "namespace" | "name">,
): Promise<{ data: Record<string, string>; createdAt: number; changedAt: number; readAt: number }> {
  const { body, time: readAt } = await api("GET", `/api/v1/namespaces/${namespace}/secrets/${name}`);
  const { metadata, data = {} } = JSON.parse(body) as { metadata: ObjectMeta; data?: Record<string, string> };

  // A tool that only labels the Secret has an entry too.
  const writers = (metadata.managedFields ?? []).filter(
    ({ fieldsV1 }) => fieldsV1 === undefined || "f:data" in fieldsV1 || "f:stringData" in fieldsV1,
  );
  const times = [metadata.creationTimestamp, ...writers.flatMap(({ time }) => time ?? [])];
  const decoded = Object.entries(data).map(([key, value]) => [key, Buffer.from(value, "base64").toString()] as const);
  return {
    data: Object.fromEntries(decoded),
    readAt,
    createdAt: Date.parse(metadata.creationTimestamp),
    changedAt: Math.max(...times.map((time) => Date.parse(time))),
  };
}

async function readTokenVersion(
  api: KubernetesApi,
  secret: SecretReference,
): Promise<{ version: string; changedAt: number }> {
  try {
    const { data, changedAt } = await readSecret(api, secret);
    return { version: deriveAccessorId(data.token ?? ""), changedAt };
  } catch (error) {
    if (!hasStatus(error, 404)) throw error;
    throw new Error(
      `the Secret ${secret.namespace}/${secret.name} does not exist. ` +
        "To recreate it, run `pulumi up --refresh` with the settings that are deployed",
    );
  }
}

function wasRestartedFor({ metadata }: Pod, version: string): boolean {
  return metadata.annotations?.[versionAnnotation] === version;
}

async function listPodsUsingSecret(api: KubernetesApi, { namespace, name }: SecretReference): Promise<Pod[]> {
  const pods = await listPods(api, namespace);
  return pods.filter((pod) => !hasPodEnded(pod) && listReaders(pod.spec, name).length > 0);
}

/** When each container read the Secret. One that is waiting reads it when it starts. */
function listReadTimes({ metadata, spec, status }: Pod, secretName: string): number[] {
  if (findCondition(status.conditions, "PodScheduled")?.status === "False") return [];

  const createdAt = Date.parse(metadata.creationTimestamp);
  const statuses = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];

  return listReaders(spec, secretName).flatMap((container) => {
    const { waiting, running, terminated } = statuses.find(({ name }) => name === container.name)?.state ?? {};
    // An init container may have passed the token on.
    if (waiting || (terminated && spec.containers.includes(container))) return [];

    // The node's clock may be behind that of the API server.
    const startedAt = Math.max(createdAt, Date.parse((running ?? terminated)?.startedAt ?? metadata.creationTimestamp));
    // The kubelet updates a mounted file late, and the application may read it again at any time, or never.
    return hasSecretVolume(spec, secretName) ? [createdAt, Infinity] : [startedAt];
  });
}

/** The containers that get a Secret. */
export function listReaders(spec: PodSpec, secretName: string): Container[] {
  const containers = [...(spec.initContainers ?? []), ...spec.containers];
  if (hasSecretVolume(spec, secretName)) return containers;

  return containers.filter(
    ({ env = [], envFrom = [] }) =>
      env.some(({ valueFrom }) => valueFrom?.secretKeyRef?.name === secretName) ||
      envFrom.some(({ secretRef }) => secretRef?.name === secretName),
  );
}

function hasSecretVolume({ volumes = [] }: PodSpec, name: string): boolean {
  return volumes.some(
    ({ secret, projected }) =>
      secret?.secretName === name || (projected?.sources ?? []).some((source) => source.secret?.name === name),
  );
}
