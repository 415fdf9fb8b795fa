import type { KubernetesContext } from "../kubernetes-context";
import type { PodTemplate } from "../kubernetes-objects";

/** An image, and the nodes that need it. */
export interface Pull extends Pick<PodTemplate["spec"], "nodeSelector" | "tolerations"> {
  readonly image: string;
}

/** The settings that decide what is pulled, and with which login. */
export const imageSettings: readonly string[] = [
  ...["version", "imageRegistry", "imageDigest", "imagePullSecrets", "registryCredentials"],
  ...["servers.image", "agents.image", "agents.cache", "agents.controller"],
];

/** Lists each image once for each node selector. */
export function planPulls({ objects, settings: { agents } }: KubernetesContext): Pull[] {
  const pulls = objects.flatMap(({ podTemplate }) => (podTemplate ? listPullsOf(podTemplate) : []));

  // The controller is deployed only with the first application.
  if (agents?.platform === "kubernetes" && agents.controller.enabled) {
    pulls.push({ image: agents.controller.image, tolerations: agents.controller.tolerations });
  }

  const distinct = new Map<string, Pull>();
  for (const { image, nodeSelector = {}, tolerations = [] } of pulls) {
    const id = JSON.stringify([image, nodeSelector]);
    // An agent tolerates every taint, with which the scheduler could choose a node that is down.
    const specific = tolerations.filter(({ key }) => key !== undefined && key !== "");
    if (!distinct.has(id)) distinct.set(id, { image, nodeSelector, tolerations: specific });
  }
  return [...distinct.values()];
}

function listPullsOf({ spec: { initContainers = [], containers, nodeSelector, tolerations } }: PodTemplate): Pull[] {
  return [...initContainers, ...containers].map(({ image }) => ({ image, nodeSelector, tolerations }));
}
