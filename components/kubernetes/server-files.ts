import type { Secret } from "@pulumi/kubernetes/core/v1/secret";
import * as pulumi from "@pulumi/pulumi";
import { buildServerNode, ServerConfig } from "../../lib/consul/config/node-config";
import { reloadablePodLayout, serverStatefulSetName } from "../../lib/pod/pod";
import {
  buildServerPodCommand,
  buildServerSecretFiles,
  buildServerStartupFiles,
  listServerSecretItems,
} from "../../lib/pod/server-files";
import type { RolloutTarget } from "../../lib/consul/versions/upgrade";
import { connectToApi, formatLabelSelector, hasStatus } from "../../lib/kubernetes/api";
import { isPodReady, ObjectMeta, Pod } from "../../lib/kubernetes/pod";
import { requestVolumeUpdates } from "../../lib/kubernetes/pod-api";
import { runStep } from "../../lib/update/run";
import { steps } from "../../lib/update/steps";
import { createRunError } from "../pulumi/failure";
import { resolveOutput } from "../pulumi/resolve-output";
import { describeServer } from "../server-node";
import { Trust } from "../trust";
import { ClusterAccess } from "./cluster";
import { Component, resolveLiveMetadata } from "./objects";
import { createReloadableMounts, Mount } from "./pod";
import { PodRollout } from "./rollout";

export interface ServerFiles {
  readonly command: string[];
  readonly mounts: readonly Mount[];
  /** The StatefulSet must depend on it. */
  readonly secret: Secret;
  /** Resolves when every ready server has applied the Secret. */
  readonly reload: () => Promise<void>;
}

const identity = { name: "$(POD_NAME)", address: "$(POD_IP)" };
const noCredentials = { gossipKeys: [], cert: "", key: "", managementToken: "", agentToken: "" };

/** Creates the servers' ConfigMap, whose changes restart them, and their Secret, whose changes they reload. */
export function createServerFiles(
  component: Component,
  { cluster, config, trust }: { cluster: ClusterAccess; config: ServerConfig; trust: Trust },
  rollout: PodRollout,
): ServerFiles {
  const pods = trust.servers.map(({ name }) => name);
  const startupNode = buildServerNode(config, "", noCredentials, identity, reloadablePodLayout);

  const nodes = pods.map((pod) => [pod, describeServer(trust, pod, config, identity, reloadablePodLayout)] as const);
  const secretFiles = pulumi
    .all([pulumi.all(Object.fromEntries(nodes)), trust.managementToken])
    .apply(([nodesByPod, managementToken]) => buildServerSecretFiles(nodesByPod, managementToken));

  const hook = rollout.createReloadHook(`${component.name}-reload`, () => readDeployedTarget(cluster));
  const { mounts, secret } = createReloadableMounts(
    component,
    buildServerStartupFiles(startupNode, config.version),
    secretFiles,
    { provider: cluster.getSecretUpdater(), hooks: { beforeUpdate: [hook] } },
    listServerSecretItems(pods),
  );

  async function reload(): Promise<void> {
    const metadata = await resolveLiveMetadata(secret);
    if (metadata === undefined) return;

    const revision = (await resolveOutput(secretFiles)).revision.trim();
    const api = await connectToApi(await cluster.getKubectlOptions());
    const query = new URLSearchParams({ labelSelector: formatLabelSelector(component.labels) });

    await runStep(rollout.update, steps.reloadServerPods, revision, async () => {
      const { body } = await api("GET", `/api/v1/namespaces/${metadata.namespace}/pods?${query.toString()}`);
      const running = (JSON.parse(body) as { items: Pod[] }).items.filter((pod) => isRunningWith(pod, metadata.name));

      await requestVolumeUpdates(api, running, revision);
      return running.map((pod) => ({ name: pod.metadata.name, isReady: isPodReady(pod) }));
    });
  }

  return { command: buildServerPodCommand(startupNode), mounts, secret, reload };
}

/** A pod that mounts another Secret is waiting for its turn in a rollout. */
function isRunningWith({ spec, status }: Pod, secretName: string): boolean {
  const isRunning = status.containerStatuses?.[0]?.state?.running !== undefined;
  return isRunning && (spec.volumes ?? []).some(({ secret }) => secret?.secretName === secretName);
}

/** @returns undefined if the StatefulSet does not exist */
export async function readDeployedTarget(cluster: ClusterAccess): Promise<Partial<RolloutTarget> | undefined> {
  const options = await cluster.getKubectlOptions();
  const path = `/apis/apps/v1/namespaces/${options.namespace}/statefulsets/${serverStatefulSetName}`;

  try {
    const api = await connectToApi(options);
    const { body } = await api("GET", path);
    return (JSON.parse(body) as { metadata: ObjectMeta }).metadata.annotations ?? {};
  } catch (error) {
    if (hasStatus(error, 404)) return undefined;
    throw createRunError(`cannot read the servers' StatefulSet: ${(error as Error).message}`);
  }
}
