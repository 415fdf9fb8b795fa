// The part of a Pulumi state that belongs to one Consul cluster, as the guards read it before an update.

import { defaultClusterName } from "../resource-names";

type Properties = Readonly<Record<string, unknown>>;

/** A resource in the output of `pulumi stack export`. Its secrets are encrypted. */
export interface StoredResource {
  readonly urn: string;
  readonly type: string;
  readonly id?: string;
  readonly parent?: string;
  /** A provider reference: `<urn>::<id>`. */
  readonly provider?: string;
  /** Whether it has been replaced. The next successful update deletes it. */
  readonly delete?: boolean;
  readonly retainOnDelete?: boolean;
  readonly inputs?: Properties;
  readonly outputs?: Properties;
}

export interface ClusterState {
  /** The prefix of the resource names. */
  readonly name: string;
  readonly resources: readonly StoredResource[];
  /** What a failed update has replaced, but not deleted. */
  readonly replaced: readonly StoredResource[];
}

/** A user's program can have several clusters, and resources of its own. */
export function selectClusterState(stack: readonly StoredResource[], name: string): ClusterState {
  const byUrn = new Map(stack.map((resource) => [resource.urn, resource]));

  function getClusterName({ parent = "" }: StoredResource): string {
    const ancestor = byUrn.get(parent);
    if (ancestor === undefined) return defaultClusterName;
    return ancestor.type === "consul:index:ConsulCluster" ? getName(ancestor) : getClusterName(ancestor);
  }

  const hasOurName = (resource: StoredResource): boolean =>
    getName(resource).startsWith(`${name}-`) || resource.type === "pulumi:providers:kubernetes";
  const own = stack.filter((resource) => getClusterName(resource) === name && hasOurName(resource));

  return {
    name,
    resources: own.filter((resource) => !resource.delete),
    replaced: own.filter((resource) => resource.delete),
  };
}

export function getName({ urn }: StoredResource): string {
  return urn.slice(urn.lastIndexOf("::") + 2);
}

/** @param kind the last part of a type token, such as Instance or DaemonSet */
export function hasKind({ type }: StoredResource, kind: string): boolean {
  return type.endsWith(`:${kind}`);
}

/** @param suffix the start of the resource name, after the cluster's prefix */
export function listStored({ name, resources }: ClusterState, kind: string, suffix = ""): StoredResource[] {
  return resources.filter((resource) => hasKind(resource, kind) && getName(resource).startsWith(`${name}-${suffix}`));
}

/** @returns the input at a path such as `metadata.name`. Undefined unless it is a plain string. */
export function readInput(resource: StoredResource | undefined, path: string): string | undefined {
  const value = path.split(".").reduce<unknown>((all, key) => (all as Properties | undefined)?.[key], resource?.inputs);
  return typeof value === "string" ? value : undefined;
}

/** The namespace of a Kubernetes object, or the name of a Namespace. */
export function readNamespace(resource: StoredResource): string | undefined {
  return readInput(resource, hasKind(resource, "Namespace") ? "metadata.name" : "metadata.namespace");
}
