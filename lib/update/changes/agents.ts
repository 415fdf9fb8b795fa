import type { V1PodTemplateSpec } from "@kubernetes/client-node";
import { ReloadOptions, waitForAgentReload } from "../agents/reload";
import type { AgentDaemonSet } from "../agents/daemon-set";
import { rollOutAgents, RolloutOptions } from "../agents/rollout";
import { validateAgents } from "../agents/validation";
import { hasStatus, KubernetesApi } from "../../kubernetes/api";
import type { Update } from "../update";

type WithoutLog<Options> = Omit<Options, "onProgress" | "onWarning">;

export function validateAgentPod(
  { log }: Update,
  daemonSet: AgentDaemonSet,
  template: V1PodTemplateSpec,
): Promise<void> {
  return validateAgents(daemonSet, template, { onProgress: log.progress, onWarning: log.warn });
}

export function rollOutPods(
  { log }: Update,
  daemonSet: AgentDaemonSet,
  options: WithoutLog<RolloutOptions>,
): Promise<void> {
  return rollOutAgents(daemonSet, { ...options, onProgress: log.progress, onWarning: log.warn });
}

export async function reloadAgents(
  { log }: Update,
  api: KubernetesApi,
  options: WithoutLog<ReloadOptions>,
): Promise<void> {
  try {
    await waitForAgentReload(api, { ...options, onProgress: log.progress, onWarning: log.warn });
  } catch (error) {
    if (!hasStatus(error, 404)) throw error;
    log.warn(`${error.message}. To recreate it, run \`pulumi up --refresh\``);
  }
}
