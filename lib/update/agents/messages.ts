import { formatDocsPath } from "../../util/hints";
import { cacheName } from "../../node-cache/config";
import { DaemonSetRef } from "./daemon-set";
import { Agent, Plan } from "./plan";

const maxListed = 10;
const permissionsPage = formatDocsPath("operations/change-and-upgrade.md#permissions");

/** What messages call one pod of the DaemonSet. */
export function getNoun({ name }: DaemonSetRef): "agent" | "cache" {
  return name === cacheName ? "cache" : "agent";
}

export const nodesDeniedWarning =
  "cannot list and watch Kubernetes nodes, so a NotReady node is recognized only once its pod fails to start or " +
  `terminate. Grant the permissions in ${permissionsPage}`;

export function formatDeniedWarning(reason: string, ref: DaemonSetRef): string {
  if (getNoun(ref) === "cache") {
    return `${reason}. Waiting for the cache on every node, even a NotReady one. Grant the permissions in ${permissionsPage}`;
  }

  return (
    `${reason}. Kubernetes updates the agents on its own: one at a time by default, and not while a node is ` +
    `NotReady. Grant the permissions in ${permissionsPage}`
  );
}

export function formatPlacementWarning(reason: string, window: number): string {
  const consequence =
    window === 1
      ? "Restarting one agent at a time."
      : `Restarting ${window} agents at a time. A service whose instances are all on those nodes can be empty for a ` +
        "few seconds. To rule that out, set consul:agents.updatePace.maxUnavailable to 1.";
  return `cannot query Consul for the nodes of each service: ${reason}. ${consequence} See ${permissionsPage}`;
}

export function formatValidationWarning(reason: string): string {
  return (
    `cannot validate the agents' new image and configuration in advance: ${reason}. Continuing with the rollout. ` +
    `See ${formatDocsPath("operations/change-and-upgrade.md#agent-rollouts")}`
  );
}

export function formatValidationFailure(causes: readonly string[]): string {
  return [
    "the agents' new image or configuration failed validation, so no agent was restarted:",
    ...causes.map((cause) => `  ${cause}`),
    "Fix or revert the change, then run `pulumi up` again.",
    `See ${formatDocsPath("runbooks/bad-upgrade.md#roll-back-an-agent-rollout")}`,
  ].join("\n");
}

export function formatProgress({ updated, outdated, restarting, skipped }: Plan, ref: DaemonSetRef): string {
  const total = updated.length + outdated.length + restarting.length;
  const parts = [`${getNoun(ref)}s: ${updated.length} of ${total} updated`];
  if (skipped.length > 0) parts.push(`${skipped.length} skipped`);

  const slowest = restarting.find(({ pod }) => pod?.phase === "error") ?? restarting[0];
  if (slowest) {
    const others = restarting.length > 1 ? ` and ${restarting.length - 1} more` : "";
    const state = slowest.pod?.phase === "ready" ? "checking that it stays ready" : slowest.pod?.detail;
    parts.push(`waiting for ${slowest.node} (${state ?? "no pod yet"})${others}`);
  }
  return parts.join(", ");
}

export function formatSkippedWarning(skipped: readonly Agent[], ref: DaemonSetRef): string {
  return [
    getNoun(ref) === "cache"
      ? "did not wait for the cache on these nodes:"
      : "did not wait for the agents on these nodes:",
    ...listAgents(skipped),
    "Kubernetes starts the current pod on each node when it recovers. If a node is gone for good, remove it with " +
      `\`kubectl delete node NODE\`. See ${formatDocsPath("runbooks/node-not-ready.md")}`,
  ].join("\n");
}

export function formatFailure(failed: readonly Agent[], plan: Plan, ref: DaemonSetRef): string {
  if (getNoun(ref) === "cache") {
    return [
      "the cache rollout failed. A node that had a ready cache keeps it until the new one is ready:",
      ...describeFailedPods(failed, ref),
      `See ${formatDocsPath("runbooks/agents-missing.md#repair-the-node-local-cache")}`,
    ].join("\n");
  }

  const isCanary = plan.updated.length === 0 && plan.outdated.length > 0;
  const title = isCanary ? "the agent rollout stopped at the canary" : "the agent rollout stopped";

  const lines = [
    `${title} (${plan.updated.length} updated, ${plan.outdated.length} still on the previous revision):`,
    ...describeFailedPods(failed, ref),
  ];

  const nextPod = plan.outdated[0]?.pod?.name;
  if (isCanary && nextPod !== undefined) {
    lines.push(
      `If only that node is at fault, first try another canary: \`kubectl -n ${ref.namespace} delete pod ${nextPod}\`.`,
    );
  }
  return [...lines, `See ${formatDocsPath("runbooks/bad-upgrade.md#roll-back-an-agent-rollout")}`].join("\n");
}

function describeFailedPods(failed: readonly Agent[], { namespace, name }: DaemonSetRef): string[] {
  const kubectl = `kubectl -n ${namespace}`;
  const pod = failed[0]?.pod?.name;

  return [
    ...listAgents(failed),
    pod === undefined
      ? `For the cause, see the events in \`${kubectl} describe daemonset ${name}\`.`
      : `For the cause, run \`${kubectl} describe pod ${pod}\` and \`${kubectl} logs ${pod}\`.`,
    "Fix or revert the change, then run `pulumi up` again to resume.",
  ];
}

export function formatStall(detail: string, ref: DaemonSetRef): string {
  const { namespace, name } = ref;
  return (
    `the ${getNoun(ref)} rollout is making no progress (${detail}). For the cause, see the events in ` +
    `\`kubectl -n ${namespace} describe daemonset ${name}\`, and look for NotReady nodes in \`kubectl get nodes\`. ` +
    `Then run \`pulumi up\` again to resume. See ${formatDocsPath("runbooks/node-not-ready.md")}`
  );
}

function listAgents(agents: readonly Agent[]): string[] {
  const lines = agents.slice(0, maxListed).map((agent) => `  ${agent.node}: ${describeAgent(agent)}`);
  const others = agents.slice(maxListed).map(({ node }) => node);
  return others.length === 0 ? lines : [...lines, `  and ${others.length} more: ${others.join(", ")}`];
}

function describeAgent({ nodeReady, pod }: Agent): string {
  if (!nodeReady) return "the node is NotReady";
  return pod === undefined ? "Kubernetes has not created the pod" : `pod ${pod.name}: ${pod.detail}`;
}
