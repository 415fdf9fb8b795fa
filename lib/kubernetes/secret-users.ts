// Restarts the pods that use a Secret, so that they read its new value.

import { Pending, poll } from "../util/poll";
import { KubernetesApi } from "./api";
import { hasPodEnded, ObjectMeta, Pod, PodSpec } from "./pod";

export interface SecretReference {
  readonly namespace: string;
  readonly name: string;
}

interface Workload {
  readonly metadata: ObjectMeta;
  readonly spec: { readonly template: Pick<Pod, "spec"> };
}

/** Changing a pod template's annotation restarts its pods. Writing the same value again does not. */
const versionAnnotation = "consul-alicloud/token-accessor-id";

const workloadKinds = ["deployments", "statefulsets", "daemonsets"] as const;

/** The default progress deadline of a Deployment. */
const stallTimeoutMs = 600_000;
const pollIntervalMs = 2000;

/** @returns names such as `deployments/orders` */
export async function listWorkloadsUsingSecret(api: KubernetesApi, secret: SecretReference): Promise<string[]> {
  const names: string[] = [];
  for (const kind of workloadKinds) {
    const workloads = await listObjects<Workload>(api, `/apis/apps/v1/namespaces/${secret.namespace}/${kind}`);
    const users = workloads.filter(({ spec }) => usesSecret(spec.template.spec, secret.name));
    names.push(...users.map(({ metadata }) => `${kind}/${metadata.name}`));
  }
  return names;
}

/**
 * Rolls the workloads that use a Secret, and waits until no pod is left that started with an earlier value. Does
 * nothing if there is no such pod, so it can be repeated.
 * @param getVersion derives a public identifier from the Secret's data
 * @throws if those pods do not go away
 */
export async function restartSecretUsers(
  api: KubernetesApi,
  secret: SecretReference,
  getVersion: (data: Readonly<Record<string, string>>) => string,
  onProgress: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const { data, changedAt } = await readSecret(api, secret);
  const version = getVersion(data);

  const listOutdatedPods = async (): Promise<string[]> => {
    const pods = await listObjects<Pod>(api, `/api/v1/namespaces/${secret.namespace}/pods`);
    const isOutdated = (pod: Pod): boolean =>
      usesSecret(pod.spec, secret.name) &&
      !hasPodEnded(pod) &&
      pod.metadata.annotations?.[versionAnnotation] !== version &&
      Date.parse(pod.metadata.creationTimestamp) <= changedAt;
    return pods.filter(isOutdated).map(({ metadata }) => metadata.name);
  };

  let outdated = await listOutdatedPods();
  if (outdated.length === 0) return;

  const patch = { spec: { template: { metadata: { annotations: { [versionAnnotation]: version } } } } };
  for (const workload of await listWorkloadsUsingSecret(api, secret)) {
    await api("PATCH", `/apis/apps/v1/namespaces/${secret.namespace}/${workload}`, patch);
  }

  const checkProgress = async (): Promise<Pending | undefined> => {
    const countBefore = outdated.length;
    outdated = await listOutdatedPods();
    if (outdated.length < countBefore) return undefined;

    return new Pending(
      `these pods in ${secret.namespace} still have the old token, so it stays valid: ${outdated.join(", ")}. ` +
        "Check why their rollout has stalled. If they belong to a Job, or to a workload that does not roll by " +
        "itself, delete them or wait until they finish.",
    );
  };

  // The timeout starts again whenever a pod has gone.
  while (outdated.length > 0) {
    await poll(checkProgress, { timeoutMs: stallTimeoutMs, intervalMs: pollIntervalMs, signal });
    onProgress(`pods with the old token: ${outdated.length}`);
  }
}

/** @returns the decoded data, and times by the API server's clock */
export async function readSecret(
  api: KubernetesApi,
  { namespace, name }: Pick<SecretReference, "namespace" | "name">,
): Promise<{ data: Record<string, string>; createdAt: number; changedAt: number; readAt: number }> {
  const { body, time: readAt } = await api("GET", `/api/v1/namespaces/${namespace}/secrets/${name}`);
  const { metadata, data = {} } = JSON.parse(body) as { metadata: ObjectMeta; data?: Record<string, string> };

  const times = [metadata.creationTimestamp, ...(metadata.managedFields ?? []).flatMap(({ time }) => time ?? [])];
  const decoded = Object.entries(data).map(([key, value]) => [key, Buffer.from(value, "base64").toString()] as const);
  return {
    data: Object.fromEntries(decoded),
    readAt,
    createdAt: Date.parse(metadata.creationTimestamp),
    changedAt: Math.max(...times.map((time) => Date.parse(time))),
  };
}

async function listObjects<T>(api: KubernetesApi, path: string): Promise<T[]> {
  const { body } = await api("GET", path);
  return (JSON.parse(body) as { items: T[] }).items;
}

function usesSecret({ containers, initContainers = [], volumes = [] }: PodSpec, name: string): boolean {
  const inEnvironment = [...containers, ...initContainers].flatMap(({ env = [], envFrom = [] }) => [
    ...env.map(({ valueFrom }) => valueFrom?.secretKeyRef?.name),
    ...envFrom.map(({ secretRef }) => secretRef?.name),
  ]);
  const inVolumes = volumes.flatMap(({ secret, projected }) => [
    secret?.secretName,
    ...(projected?.sources ?? []).map((source) => source.secret?.name),
  ]);
  return [...inEnvironment, ...inVolumes].includes(name);
}
