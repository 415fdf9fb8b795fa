import { Service } from "@pulumi/kubernetes/core/v1/service";
import { ServiceAccount } from "@pulumi/kubernetes/core/v1/serviceAccount";
import type * as inputs from "@pulumi/kubernetes/types/input";
import * as pulumi from "@pulumi/pulumi";
import { buildLabels } from "../../../lib/kubernetes/labels";
import { resolveOutput } from "../../pulumi/resolve-output";
import type { ClusterAccess } from "./cluster";

/** Stops Pulumi from waiting for an object to become ready. For objects whose readiness says little about Consul. */
export const skipAwait = { "pulumi.com/skipAwait": "true" };

/** Encodes each value in base64, as the `data` field of a Secret requires. */
export function encodeSecretData(data: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, Buffer.from(value).toString("base64")]));
}

/** For updates only. @returns undefined under mocks, which must not read a kubeconfig. Only a real object has a UID. */
export async function resolveLiveMetadata(object: {
  readonly metadata?: pulumi.Input<{ name: string; namespace: string; uid?: string } | undefined>;
}): Promise<{ name: string; namespace: string } | undefined> {
  const metadata = await resolveOutput(pulumi.output(object.metadata));
  return metadata?.uid === undefined ? undefined : metadata;
}

/** A group of Kubernetes objects under one Pulumi component resource, such as the servers or the agents. */
export interface Component {
  /** The prefix of its Pulumi resource names. */
  readonly name: string;
  readonly namespace: pulumi.Input<string>;
  readonly labels: Readonly<Record<string, string>>;
  readonly parent: pulumi.Resource;
}

/**
 * @param type the last part of the Pulumi type token
 * @param role the suffix of the resource name, and the value of the `app.kubernetes.io/component` label
 */
export function createComponent(type: string, role: string, { scope, namespace, opts }: ClusterAccess): Component {
  const name = `${scope.name}-${role}`;
  const parent = new pulumi.ComponentResource(`consul:index:${type}`, name, {}, opts);
  return { name, namespace, labels: buildLabels(role), parent };
}

/** Creates a service account whose token is not mounted into pods, and returns its name. */
export function createServiceAccount(component: Component, name: string): pulumi.Output<string> {
  const { namespace, labels, parent } = component;
  const account = new ServiceAccount(
    `${component.name}-account`,
    { metadata: { name, namespace, labels }, automountServiceAccountToken: false },
    { parent },
  );
  return account.metadata.name;
}

/**
 * Creates a Service that routes only to the agent on the caller's node.
 *
 * It publishes addresses that are not ready, for two reasons. An agent that is not ready may still accept registrations
 * and heartbeats. And while an agent restarts, callers get "connection refused" at once. Without an endpoint,
 * kube-proxy would drop their packets and they would wait for a timeout.
 */
export function createNodeLocalService(
  component: Component,
  name: string,
  spec: Pick<inputs.core.v1.ServiceSpec, "ports">,
): Service {
  const { namespace, labels, parent } = component;
  return new Service(
    `${component.name}-service`,
    {
      metadata: { name, namespace, labels, annotations: skipAwait },
      spec: { selector: labels, internalTrafficPolicy: "Local", publishNotReadyAddresses: true, ...spec },
    },
    { parent },
  );
}
