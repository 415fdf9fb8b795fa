import type { V1DaemonSetSpec } from "@kubernetes/client-node";
import type { DaemonSet } from "@pulumi/kubernetes/apps/v1/daemonSet";
import * as pulumi from "@pulumi/pulumi";
import { isDeepStrictEqual } from "util";
import { AgentDaemonSet } from "../../../lib/update/agents/daemon-set";
import { findBrokenNodes } from "../../../lib/update/agents/plan";
import { connectToApi } from "../../../lib/kubernetes/api";
import { runStep } from "../../../lib/update/run";
import { steps } from "../../../lib/update/steps";
import { createHook, createLog, runAfter } from "../../lifecycle";
import { resolveOutput } from "../../pulumi/resolve-output";
import { checkCacheRemoval } from "../../guards/cache";
import { ClusterAccess } from "../cluster/cluster";
import { Component } from "../cluster/objects";

interface Metadata {
  readonly name: string;
  readonly namespace: string;
  readonly uid?: string;
}

export interface AgentRollout {
  /** For the DaemonSet's options. */
  readonly hooks: { beforeUpdate: pulumi.ResourceHook[] };
  /** Resolves to the DaemonSet's ID when every working node runs its current revision. */
  readonly rollOut: (daemonSet: DaemonSet) => pulumi.Output<string>;
}

/** A DaemonSet rollout that validates the agents' new pod first. */
export function createAgentRollout(
  component: Component,
  cluster: ClusterAccess,
  maxUnavailable: number | string | undefined,
): AgentRollout {
  const { hooks, rollOut } = createDaemonSetRollout(component, cluster, maxUnavailable);
  return { hooks: { beforeUpdate: [createValidationHook(component, cluster), ...hooks.beforeUpdate] }, rollOut };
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
  let brokenBeforeUpdate: string[] | undefined;

  // Kubernetes replaces failing pods as soon as the DaemonSet changes. They would then look like a failed canary.
  async function recordBrokenNodes({ oldOutputs }: pulumi.ResourceHookArgs): Promise<void> {
    try {
      const daemonSet = await connect(cluster, labels, oldOutputs?.metadata as pulumi.Input<Metadata | undefined>);
      const state = await daemonSet?.poll();
      brokenBeforeUpdate = state && findBrokenNodes(state);
    } catch (error) {
      // The rollout reports the same problem if it persists.
      void pulumi.log.debug(`cannot read the pods before the update: ${(error as Error).message}`);
    }
  }

  async function rollOut(resource: DaemonSet): Promise<void> {
    const daemonSet = await connect(cluster, labels, resource.metadata);
    if (!daemonSet) return;

    await runStep({ log: createLog(resource) }, steps.rollOutPods, daemonSet, { maxUnavailable, brokenBeforeUpdate });
  }

  return {
    hooks: { beforeUpdate: [createHook(`${name}-broken-nodes`, { apply: recordBrokenNodes })] },
    rollOut: (daemonSet) => runAfter(daemonSet.id, () => rollOut(daemonSet)).apply(() => daemonSet.id),
  };
}

/** Fails the update before the DaemonSet changes if its image or configuration is bad, or the cache is still needed. */
function createValidationHook({ name, labels, parent }: Component, cluster: ClusterAccess): pulumi.ResourceHook {
  async function validate({ oldInputs, newInputs, oldOutputs }: pulumi.ResourceHookArgs): Promise<void> {
    const specs = await resolveOutput(pulumi.output<unknown>([oldInputs?.spec, newInputs?.spec]));
    const [before, after] = specs as [V1DaemonSetSpec | undefined, V1DaemonSetSpec];
    if (isDeepStrictEqual(before?.template.spec, after.template.spec)) return;

    const daemonSet = await connect(cluster, labels, oldOutputs?.metadata as pulumi.Input<Metadata | undefined>);
    if (daemonSet) await runStep({ log: createLog(parent) }, steps.validateAgentPod, daemonSet, after.template);
  }

  return createHook(`${name}-validate`, {
    check: (change) => checkCacheRemoval(cluster, change),
    apply: validate,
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
