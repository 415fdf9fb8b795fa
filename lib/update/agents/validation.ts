// Tries a new pod template before the DaemonSet changes, because Kubernetes stops an agent as soon as it does.
import type { V1PodTemplateSpec } from "@kubernetes/client-node";
import { randomBytes } from "crypto";
import { formatLabelSelector, KubernetesApi } from "../../kubernetes/api";
import { Pod } from "../../kubernetes/pod";
import { Pending, poll, retry } from "../../util/poll";
import { AgentDaemonSet } from "./daemon-set";
import { defaultTimeouts, Timeouts } from "./deadlines";
import { formatValidationFailure, formatValidationWarning } from "./messages";
import { Agent } from "./plan";
import { summarizePod } from "./pod-status";
import { RolloutOptions } from "./rollout";
import { buildValidationJob, validationContainerName } from "./validation-job";

type ValidationOptions = Pick<RolloutOptions, "timeouts" | "onProgress" | "onWarning">;

/** The outcome on one node. It is "inconclusive" if the pod could not run for a reason other than the change. */
export interface NodeResult {
  readonly node: string;
  readonly outcome: "pending" | "passed" | "failed" | "inconclusive";
  readonly detail: string;
}

/** More than one, so that a full or faulty node neither blocks the update nor leaves it unchecked. */
const maxNodes = 3;
const pollIntervalMs = 500;
const readTimeoutMs = 10_000;

/**
 * Pulls the template's image and runs `consul validate` on a few nodes, until one passes. If that cannot be done, it
 * only warns: the canary still limits a bad change to one node.
 * @throws with the nodes and the cause if the image or the configuration is bad
 */
export async function validateAgents(
  daemonSet: AgentDaemonSet,
  template: V1PodTemplateSpec,
  options: ValidationOptions,
): Promise<void> {
  let results: NodeResult[];
  try {
    const { agents } = await daemonSet.readServingPods();

    // If no agent runs, there is nothing to protect, and this update may be the fix.
    const nodes = selectNodes(agents);
    if (nodes.length === 0) return;

    results = await runJobs(daemonSet, template, nodes, options);
  } catch (error) {
    options.onWarning(formatValidationWarning((error as Error).message));
    return;
  }

  if (results.some(({ outcome }) => outcome === "passed")) return;

  const describe = ({ node, detail }: NodeResult): string => `${node}: ${detail}`;
  const failed = results.filter(({ outcome }) => outcome === "failed");
  if (failed.length > 0) throw new Error(formatValidationFailure(failed.map(describe)));

  options.onWarning(formatValidationWarning(results.map(describe).join("; ")));
}

/** Agents that are not ready count too, because Kubernetes replaces all of those at once. */
export function selectNodes(agents: readonly Agent[]): string[] {
  const reachable = agents.filter(({ nodeReady }) => nodeReady);
  const running = ["ready", "unready"].flatMap((phase) => reachable.filter(({ pod }) => pod?.phase === phase));
  return running.slice(0, maxNodes).map(({ node }) => node);
}

async function runJobs(
  { api, ref }: AgentDaemonSet,
  template: V1PodTemplateSpec,
  nodes: readonly string[],
  { timeouts = defaultTimeouts, onProgress }: ValidationOptions,
): Promise<NodeResult[]> {
  const run = `${ref.name}-validate-${randomBytes(3).toString("hex")}`;
  const labels = { ...ref.labels, "app.kubernetes.io/component": "validate", "app.kubernetes.io/instance": run };
  const jobs = nodes.map((node, index) => ({ name: `${run}-${index + 1}`, node }));
  const jobsPath = `/apis/batch/v1/namespaces/${ref.namespace}/jobs`;
  const query = new URLSearchParams({ labelSelector: formatLabelSelector(labels) }).toString();

  onProgress(`agents: validating the image and the configuration on ${nodes.join(", ")}`);
  try {
    for (const job of jobs) {
      await api(
        "POST",
        jobsPath,
        buildValidationJob(template, { ...job, labels, deadlineSeconds: timeouts.validation }),
      );
    }
    return await waitForResults(api, `/api/v1/namespaces/${ref.namespace}/pods?${query}`, nodes, timeouts);
  } finally {
    // A Job that cannot be deleted expires.
    const deletions = jobs.map(({ name }) => api("DELETE", `${jobsPath}/${name}`, { propagationPolicy: "Background" }));
    await Promise.allSettled(deletions);
  }
}

function waitForResults(
  api: KubernetesApi,
  podsPath: string,
  nodes: readonly string[],
  timeouts: Timeouts,
): Promise<NodeResult[]> {
  const startedAt = performance.now();
  const results = new Map<string, NodeResult>();

  const check = async (): Promise<NodeResult[] | Pending> => {
    const { body } = await retry(() => api("GET", podsPath), { timeoutMs: readTimeoutMs, intervalMs: pollIntervalMs });
    const pods = (JSON.parse(body) as { items: Pod[] }).items;
    const mayRecover = performance.now() - startedAt < timeouts.validationError * 1000;

    for (const node of nodes) {
      const pod = pods.find(({ spec }) => spec.nodeName === node);
      const result = { node, ...judgePod(pod, mayRecover) };

      // Kubernetes may delete a failed pod while another is still pending.
      if (results.get(node)?.outcome !== "failed" || result.outcome === "passed") results.set(node, result);
    }
    return isDecided([...results.values()]) ? [...results.values()] : new Pending("no node has passed");
  };

  const onTimeout = () => [...results.values()];
  return poll(check, { timeoutMs: timeouts.validation * 1000, intervalMs: pollIntervalMs, onTimeout });
}

/** One failure may be the node's fault. After two, a node that does not respond is not worth waiting for. */
export function isDecided(results: readonly Pick<NodeResult, "outcome">[]): boolean {
  const count = (wanted: NodeResult["outcome"]): number => results.filter(({ outcome }) => outcome === wanted).length;
  return count("passed") > 0 || count("failed") > 1 || count("pending") === 0;
}

/** @param mayRecover whether to keep waiting after an error that Kubernetes retries */
export function judgePod(pod: Pod | undefined, mayRecover: boolean): Omit<NodeResult, "node"> {
  if (pod === undefined) {
    const detail = "Kubernetes has not created the pod, usually because of a quota or an admission policy";
    return { outcome: mayRecover ? "pending" : "inconclusive", detail };
  }

  // Only a pod that the kubelet has rejected or evicted has a reason of its own, such as OutOfpods.
  const { phase, detail } = summarizePod(pod, 0);
  if (pod.status.reason !== undefined || phase === "terminating") return { outcome: "inconclusive", detail };

  const exit = pod.status.containerStatuses?.find(({ name }) => name === validationContainerName)?.state?.terminated;
  if (exit === undefined) return { outcome: phase === "error" && !mayRecover ? "failed" : "pending", detail };
  if (exit.exitCode === 0) return { outcome: "passed", detail: "valid" };

  // Consul also lists every file that is not JSON or HCL.
  const lines = (exit.message ?? "").split("\n").filter((line) => !line.startsWith("skipping file"));
  const output = lines.join(" ").replace(/\s+/g, " ").trim();
  return { outcome: "failed", detail: output || `${exit.reason ?? "Error"}: exit code ${exit.exitCode}` };
}
