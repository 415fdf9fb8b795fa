import type { V1DaemonSetSpec } from "@kubernetes/client-node";
import type { DaemonSet } from "@pulumi/kubernetes/apps/v1/daemonSet";
import * as pulumi from "@pulumi/pulumi";
import { isDeepStrictEqual } from "util";
import { AgentDaemonSet } from "../../lib/agent-rollout/daemon-set";
import { findBrokenNodes } from "../../lib/agent-rollout/plan";
import { rollOutAgents } from "../../lib/agent-rollout/rollout";
import { validateAgents } from "../../lib/agent-rollout/validation";
import { connectToApi } from "../../lib/kubernetes/api";
import { createResourceHook } from "../hook";
import { logProgress } from "../progress";
import { resolveOutput } from "../resolve-output";
import { checkCacheRemoval } from "./cache-guard";
import { ClusterAccess } from "./cluster";
import { Component } from "./objects";

interface Metadata {
  readonly name: string;
  readonly namespace: string;
  readonly uid?: string;
}

export interface AgentRollout {
  /** For the DaemonSet's options. */
  readonly hooks: { beforeUpdate: pulumi.ResourceHook[] };
  /** Resolves to the DaemonSet's ID when every working node runs its current revision. */
  readonly waitFor: (daemonSet: DaemonSet) => pulumi.Output<string>;
}

/** A DaemonSet rollout that validates the agents' new pod first. */
export function createAgentRollout(
  component: Component,
  cluster: ClusterAccess,
  maxUnavailable: number | string | undefined,
): AgentRollout {
  const { hooks, waitFor } = createDaemonSetRollout(component, cluster, maxUnavailable);
  return { hooks: { beforeUpdate: [createValidationHook(component, cluster), ...hooks.beforeUpdate] }, waitFor };
}

/**
 * Replaces the provider's wait for the DaemonSet, which never ends if a node is NotReady. This one runs in every
 * update, even if the DaemonSet is unchanged, so that it resumes an interrupted rollout and reports a failed one.
 */
export function createDaemonSetRollout(
  { name, labels }: Component,
  cluster: ClusterAccess,
  maxUnavailable?: number | string,
): AgentRollout {
  const isPreview = pulumi.runtime.isDryRun();
  let brokenBeforeUpdate: string[] | undefined;

  // Kubernetes replaces failing pods as soon as the DaemonSet changes. They would then look like a failed canary.
  const recordBrokenNodes = createResourceHook(`${name}-broken-nodes`, async ({ oldOutputs }) => {
    if (isPreview) return;

    try {
      const daemonSet = await connect(cluster, labels, oldOutputs?.metadata as pulumi.Input<Metadata | undefined>);
      const state = await daemonSet?.poll();
      brokenBeforeUpdate = state && findBrokenNodes(state);
    } catch (error) {
      // The rollout reports the same problem if it persists.
      await pulumi.log.debug(`cannot read the pods before the update: ${(error as Error).message}`);
    }
  });

  async function rollOut(resource: DaemonSet): Promise<void> {
    const onWarning = (message: string) => void pulumi.log.warn(message, resource);
    try {
      const daemonSet = await connect(cluster, labels, resource.metadata);
      if (!daemonSet) return;

      await rollOutAgents(daemonSet, { maxUnavailable, brokenBeforeUpdate, onProgress: logProgress, onWarning });
    } catch (error) {
      throw new pulumi.RunError((error as Error).message);
    }
  }

  return {
    hooks: { beforeUpdate: [recordBrokenNodes] },
    waitFor: (daemonSet) =>
      daemonSet.id.apply(async (id) => {
        if (!isPreview) await rollOut(daemonSet);
        return id;
      }),
  };
}

/** Fails the update before the DaemonSet changes if its image or configuration is bad, or the cache is still needed. */
function createValidationHook({ name, labels, parent }: Component, cluster: ClusterAccess): pulumi.ResourceHook {
  const isPreview = pulumi.runtime.isDryRun();

  return createResourceHook(`${name}-validate`, async (args) => {
    await checkCacheRemoval(cluster.settings, args);
    if (isPreview) return;

    const { oldInputs, newInputs, oldOutputs } = args;
    const specs = await resolveOutput(pulumi.output<unknown>([oldInputs?.spec, newInputs?.spec]));
    const [before, after] = specs as [V1DaemonSetSpec | undefined, V1DaemonSetSpec];
    if (isDeepStrictEqual(before?.template.spec, after.template.spec)) return;

    const daemonSet = await connect(cluster, labels, oldOutputs?.metadata as pulumi.Input<Metadata | undefined>);
    const onWarning = (message: string) => void pulumi.log.warn(message, parent);
    if (daemonSet) await validateAgents(daemonSet, after.template, { onProgress: logProgress, onWarning });
  });
}

/** Only an object in a real cluster has a UID. Under mocks, no kubeconfig must be read. */
async function connect(
  cluster: ClusterAccess,
  labels: Component["labels"],
  output: pulumi.Input<Metadata | undefined>,
): Promise<AgentDaemonSet | undefined> {
  const metadata = await resolveOutput(pulumi.output(output));
  if (metadata?.uid === undefined) return undefined;

  const api = await connectToApi(await cluster.getKubectlOptions());
  return new AgentDaemonSet(api, { name: metadata.name, namespace: metadata.namespace, labels });
}
