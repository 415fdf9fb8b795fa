// Finds pods that ask to be connected with the label, and are not. Pure.

import type { V1Pod } from "@kubernetes/client-node";
import { appLabel, InjectedApp, roleLabel, workerRole } from "../../lib/apps/injection";
import { getAppConfigMapName, getAppSecretName } from "../../lib/update/resource-names";
import { formatDocsPath } from "../../lib/util/hints";
import type { Registrations } from "./catalog";
import { listConfigMaps } from "./environment";
import { describeWorkloads, formatRecreateHint, isTerminating, listContainers, listPodSecrets } from "./pods";

const getLabel = ({ metadata }: V1Pod): string | undefined => metadata?.labels?.[appLabel];

export function findInjectedApp(pod: V1Pod, injected: readonly InjectedApp[]): InjectedApp | undefined {
  return injected.find(({ name, namespace }) => name === getLabel(pod) && namespace === pod.metadata?.namespace);
}

/** Whether it is not expected to register, by the policy's rule. */
export function isWorker({ metadata, spec }: V1Pod): boolean {
  return metadata?.labels?.[roleLabel] === workerRole || (spec?.restartPolicy ?? "Always") !== "Always";
}

export function findUnconnectedPods(registrations: Registrations): string[] {
  return describeWorkloads(
    registrations.pods.filter(isUnconnected),
    (name, pod) =>
      `${name} has the label ${appLabel}=${getLabel(pod)}, but is not connected: ${explain(pod, registrations)}`,
  );
}

/** Its manifest or another stack's policy may have connected it, and it may keep a token of its own. */
function isUnconnected(pod: V1Pod): boolean {
  const app = getLabel(pod);
  if (app === undefined || isTerminating(pod)) return false;

  const hasEnvironment = listContainers(pod).flatMap(listConfigMaps).includes(getAppConfigMapName(app));
  return !hasEnvironment && !listPodSecrets(pod).includes(getAppSecretName(app));
}

function explain(pod: V1Pod, { apps, injected }: Registrations): string {
  const recreate = formatRecreateHint(pod);
  if (findInjectedApp(pod, injected)) return `the label or the policy was missing when it was created. ${recreate}`;

  const isListed = apps.some(({ name, namespace }) => name === getLabel(pod) && namespace === pod.metadata?.namespace);
  const cause = isListed
    ? `consul:agents.injection is off. Enable it (${formatDocsPath("reference/injection.md")})`
    : "consul:apps has no such application in its namespace. Correct the label, or add the application";
  return `${cause}. ${recreate} afterwards`;
}
