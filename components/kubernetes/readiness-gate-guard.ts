// The policy gives the readiness gate only to new pods. So an update that adds it would seem to work, until a pod that
// registers nothing was replaced by one that never becomes ready.
import { appLabel, InjectedApp, isWorker, roleLabel, workerRole } from "../../lib/apps/injection";
import { readPolicyApps } from "../../lib/apps/injection-policy";
import { listUnregisteredPods } from "../../lib/apps/unregistered-pods";
import { formatNames } from "../../lib/consul/migration/legacy-nodes";
import { listsReadinessGate } from "../../lib/controller/runtime/config";
import { listSecrets } from "../../lib/controller/runtime/pod";
import type { PodObject } from "../../lib/controller/runtime/pod-object";
import type { Pod } from "../../lib/kubernetes/pod";
import { readDeployedTokens } from "../../lib/update/guards/app-tokens";
import { ClusterState, listStored } from "../../lib/update/guards/state";
import { getAppSecretName } from "../../lib/update/resource-names";
import { formatDocsPath } from "../../lib/util/hints";
import { listFollowedNamespaces } from "../../settings/controller";
import { createLog } from "../lifecycle";
import { formatPods, listAffectedPods, queryPods } from "./affected-pods";
import type { ClusterAccess } from "./cluster";

const workerLabel = `${roleLabel}=${workerRole}`;
const overrideHint = "If they will register, add injection to consul:gate.allowDeletion for this update";

const getLabel = ({ metadata }: Pod): string => metadata.labels?.[appLabel] ?? "";

/** Rejects an update that would add the gate to the replacements of running pods that register nothing. */
export async function checkAddedGates(
  cluster: ClusterAccess,
  state: ClusterState,
  apps: readonly InjectedApp[],
): Promise<void> {
  const deployed = readPolicyApps(listStored(state, "MutatingAdmissionPolicy")[0]?.inputs?.spec);
  const wasGated = ({ name, namespace }: InjectedApp): boolean =>
    deployed.some((app) => app.name === name && app.namespace === namespace && app.drainSeconds !== undefined);
  // No pod has the token of a new application, and its cluster may not exist yet.
  const existing = apps.filter(({ name }) => readDeployedTokens(state, name) !== undefined);
  const added = existing.filter((app) => app.drainSeconds !== undefined && !wasGated(app));
  if (added.length === 0) return;

  const names = formatNames(added.map(({ name }) => name));
  const change = `this update would add the readiness gate to new pods of ${names}`;
  const namespaces = [...new Set(added.map(({ namespace }) => namespace))];
  const labelled = await listAffectedPods(cluster, { change, namespaces, labelSelector: appLabel, overrideHint });
  const pods = labelled.filter((pod) => belongsTo(pod, added) && !isWorker(pod) && !listsReadinessGate(pod.spec));

  // Whether a pod registers shows only once it is connected.
  const connected = pods.filter((pod) => belongsTo(pod, deployed) || hasToken(pod));
  const others = pods.filter((pod) => !connected.includes(pod));
  if (others.length > 0) {
    createLog().warn(
      `${change}. Recreate these pods afterwards, with the label ${workerLabel} if they register nothing: ` +
        formatPods(others),
    );
  }
  if (connected.length > 0) await checkRegistered(cluster, connected, change);
}

async function checkRegistered(cluster: ClusterAccess, pods: readonly Pod[], change: string): Promise<void> {
  const fix =
    `If they register nothing, first redeploy them with the label ${workerLabel} ` +
    `(${formatDocsPath("reference/injection.md#pods-that-register-nothing")}). ${overrideHint}`;

  const unknown = `${change}, and cannot check whether ${formatPods(pods)} register`;
  const unregistered = await queryPods(cluster, unknown, fix, async (api) => {
    const { namespace } = await cluster.getKubectlOptions();
    return listUnregisteredPods(api, namespace, listFollowedNamespaces(cluster.settings), pods);
  });
  if (unregistered.length === 0) return;

  throw new Error(
    `${change}, but these pods lack an instance in Consul, so their replacements would never become ready: ` +
      `${formatPods(unregistered)}. ${fix}`,
  );
}

function belongsTo(pod: Pod, apps: readonly InjectedApp[]): boolean {
  return apps.some(({ name, namespace }) => name === getLabel(pod) && namespace === pod.metadata.namespace);
}

function hasToken(pod: Pod): boolean {
  return listSecrets(pod as PodObject, (pod as PodObject).spec.containers).includes(getAppSecretName(getLabel(pod)));
}
