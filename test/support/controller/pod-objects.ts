/** Builds Pods as the API server returns them. */
import { NamespaceConfig, readinessGate } from "../../../lib/controller/runtime/config";
import type { ContainerObject, ContainerStatusObject, PodObject } from "../../../lib/controller/runtime/pod-object";

export const shop: NamespaceConfig = {
  name: "shop",
  tokens: { "orders-consul-token": ["orders"], "stock-consul-token": ["stock"] },
  logins: [],
};

export interface ContainerState {
  /** Undefined if it is not running. */
  readonly startedAt?: number | undefined;
  readonly finishedAt?: number;
  readonly hasExited?: boolean;
  readonly restartCount?: number;
  /** By default, whether it is running. */
  readonly ready?: boolean;
}

export interface Owner {
  readonly kind: "Deployment" | "Rollout" | "CloneSet" | "StatefulSet" | "DaemonSet" | "ReplicaSet";
  readonly name: string;
  readonly revision: number;
}

export interface PodState {
  readonly name: string;
  readonly hostIp: string;
  readonly ip?: string | undefined;
  readonly containers: readonly (readonly [ContainerObject, ContainerState])[];
  readonly owner?: Owner | undefined;
  readonly phase?: string;
  readonly isTerminating?: boolean;
  readonly hasGate?: boolean;
  readonly conditions?: NonNullable<PodObject["status"]>["conditions"];
  readonly spec?: Partial<PodObject["spec"]>;
  readonly resourceVersion?: number;
}

export const httpProbe = { httpGet: { port: 8080, path: "/ready" }, periodSeconds: 2, timeoutSeconds: 2 };

/** A container that reads the token of the service with its name. */
export function buildContainer(service: string, fields: Partial<ContainerObject> = {}): ContainerObject {
  const secretKeyRef = { name: `${service}-consul-token`, key: "token" };
  const env = [{ name: "CONSUL_HTTP_TOKEN", valueFrom: { secretKeyRef } }];
  return { name: service, env, ...fields };
}

function getNodeName(hostIp: string): string {
  return `node-${hostIp.replaceAll(".", "-")}`;
}

/** A Deployment and Argo's Rollout own their pods through a ReplicaSet for each revision. */
export function buildOwnerMetadata({ kind, name, revision }: Owner) {
  const hash = `5d8f7c${revision}`;
  const hasReplicaSet = kind === "Deployment" || kind === "Rollout";
  const owner = hasReplicaSet ? { kind: "ReplicaSet", name: `${name}-${hash}` } : { kind, name };
  const apiVersion = kind === "CloneSet" ? "apps.kruise.io/v1alpha1" : "apps/v1";
  const hashLabel = kind === "Rollout" ? "rollouts-pod-template-hash" : "pod-template-hash";

  return {
    labels: hasReplicaSet ? { [hashLabel]: hash } : {},
    ownerReferences: [{ ...owner, apiVersion, uid: `uid-${owner.name}`, controller: true }],
  };
}

export function buildPodObject(state: PodState): PodObject {
  const { name, hostIp, ip, containers, phase = "Running", isTerminating, hasGate, conditions = [] } = state;
  return {
    metadata: {
      name,
      namespace: shop.name,
      uid: `uid-${name}-x`,
      resourceVersion: String(state.resourceVersion ?? 1),
      ...(state.owner && buildOwnerMetadata(state.owner)),
      ...(isTerminating ? { deletionTimestamp: new Date(0).toISOString() } : {}),
    },
    spec: {
      nodeName: getNodeName(hostIp),
      containers: containers.map(([container]) => container),
      ...(hasGate ? { readinessGates: [{ conditionType: readinessGate }] } : {}),
      ...state.spec,
    },
    status: {
      phase,
      hostIP: hostIp,
      ...(ip === undefined ? {} : { podIP: ip }),
      conditions,
      containerStatuses: containers.map(([container, current]) => buildStatus(container.name, current)),
    },
  };
}

function buildStatus(name: string, current: ContainerState): ContainerStatusObject {
  const { startedAt, hasExited, restartCount = 0, ready = startedAt !== undefined } = current;
  const finishedAt = current.finishedAt === undefined ? null : new Date(current.finishedAt).toISOString();
  const stopped = hasExited ? { terminated: { exitCode: 1, finishedAt } } : {};
  const state = startedAt === undefined ? stopped : { running: { startedAt: new Date(startedAt).toISOString() } };
  return { name, ready, restartCount, state };
}
