// The part of a Pulumi state that belongs to one Consul cluster, as the guards read it before an update.

import { parseUrn } from "../util/urn";
import {
  getAgentsAccessName,
  getClusterIdResourceName,
  getEcsResourceNames,
  getProviderName,
  nodeGossipDescription,
} from "./resource-names";

type Properties = Readonly<Record<string, unknown>>;

/** A resource in the output of `pulumi stack export`. Its secrets are readable only after `--show-secrets`. */
export interface StoredResource {
  readonly urn: string;
  readonly type: string;
  readonly id?: string | undefined;
  readonly parent?: string | undefined;
  /** A provider reference: `<urn>::<id>`. */
  readonly provider?: string;
  /** Whether it has been replaced. The next successful update deletes it. */
  readonly delete?: boolean;
  readonly protect?: boolean;
  /** Set if its last create or update failed halfway. */
  readonly initErrors?: readonly string[];
  readonly retainOnDelete?: boolean;
  readonly inputs?: Properties;
  readonly outputs?: Properties;
  readonly dependencies?: readonly string[];
  /** The URNs of the resources from which each input was computed. */
  readonly propertyDependencies?: Readonly<Record<string, readonly string[] | null>>;
}

export interface ClusterState {
  /** The prefix of the resource names. */
  readonly name: string;
  readonly resources: readonly StoredResource[];
  /** What a failed update has replaced, but not deleted. Undefined if the state could not be exported. */
  readonly replaced: readonly StoredResource[] | undefined;
  /** What applies the agents' token to existing servers. Not in `resources`, because that token has another owner. */
  readonly agentsAccess?: readonly StoredResource[];
  /** Of its ECS instances, including replaced ones. */
  readonly instanceIds: readonly string[];
  /** Whether its servers have ever formed a cluster. */
  readonly hasClusterId?: boolean;
  /** Its name in the state, if an alias has renamed it. `resources` is then empty. */
  readonly renamedFrom?: string | undefined;
}

/** The names of a cluster's components after its prefix, by type. A user's program cannot add children to them. */
const componentSuffixes: Readonly<Record<string, string>> = {
  "consul:index:AccessTokens": "-access",
  "consul:index:BackupBucket": "-backups",
  "consul:index:ClusterDns": "-dns",
  "consul:index:Controller": "-controller",
  "consul:index:EcsServers": "",
  "consul:index:Injection": "-injection",
  "consul:index:KubernetesAgents": "-agent",
  "consul:index:KubernetesServers": "-server",
  "consul:index:LoginReviewer": "-login-reviewer",
  "consul:index:Monitoring": "-monitoring",
  "consul:index:NodeCache": "-cache",
  "consul:index:SnapshotCronJob": "-snapshots",
  "consul:index:Trust": "-trust",
};

/** A user's program can have several clusters, and resources of its own with any name and any parent. */
export function selectClusterState(stack: readonly StoredResource[], name: string): ClusterState {
  const components = stack.filter((resource) => isComponentOf(resource, name));
  const componentUrns = new Set(components.map(({ urn }) => urn));
  const componentPaths = new Set(components.map(getParentPath));

  const own = stack.filter(
    (resource) =>
      componentUrns.has(resource.parent ?? "") ||
      (componentPaths.has(getParentPath(resource)) && isTopLevelResourceOf(resource, name)),
  );

  // They hold no data, so a replaced one is no reason to stop an update.
  const configMaps = stack.filter(
    (resource) => componentPaths.has(getParentPath(resource)) && isAppConfigMapOf(resource, name),
  );

  const agentsAccess = stack.find(
    (resource) => hasKind(resource, "AccessTokens") && getName(resource) === getAgentsAccessName(name),
  );

  return {
    name,
    resources: [...own, ...configMaps].filter((resource) => !resource.delete),
    replaced: own.filter((resource) => resource.delete),
    agentsAccess: agentsAccess ? stack.filter(({ parent }) => parent === agentsAccess.urn) : [],
    instanceIds: listInstanceIds(own),
    hasClusterId: stack.some((resource) => getName(resource) === getClusterIdResourceName(name)),
  };
}

/** Without an export, an instance has an ID only if its provider repeats that in the outputs. Its attachment has it too. */
export function listInstanceIds(resources: readonly StoredResource[]): string[] {
  return resources.flatMap((resource) => {
    if (hasKind(resource, "Instance")) return resource.id ?? [];
    return hasKind(resource, "EcsDiskAttachment") ? (readInput(resource, "instanceId") ?? []) : [];
  });
}

function isComponentOf(resource: StoredResource, cluster: string): boolean {
  const suffix = componentSuffixes[resource.type];
  return suffix !== undefined && getName(resource) === cluster + suffix;
}

/** A user's resources can be siblings of these. Those that are optional must therefore have our inputs too. */
function isTopLevelResourceOf(resource: StoredResource, cluster: string): boolean {
  const name = getName(resource);

  switch (resource.type) {
    case "pulumi:providers:kubernetes":
      return [getProviderName(cluster), `${getProviderName(cluster)}-keeper`].includes(name);
    case "pulumi:index:Stash":
      return name === `${cluster}-kubernetes-cluster`;
    case "consul:index:Contents":
      return `${name}-`.startsWith(`${cluster}-contents-`);
    case "kubernetes:core/v1:Namespace":
      return name === `${cluster}-namespace`;
    case "kubernetes:core/v1:Secret":
      return name === `${cluster}-registry` && hasConsulLabel(resource);
    case "alicloud:ecs/securityGroupRule:SecurityGroupRule":
      return (
        name.startsWith(`${cluster}-nodes-gossip-`) && readInput(resource, "description") === nodeGossipDescription
      );
    default:
      return false;
  }
}

function isAppConfigMapOf(resource: StoredResource, cluster: string): boolean {
  const hasOurName = ["access", "app-access", "login"].some((id) => getName(resource).startsWith(`${cluster}-${id}-`));
  return hasKind(resource, "ConfigMap") && hasOurName && hasConsulLabel(resource);
}

function hasConsulLabel({ inputs }: StoredResource): boolean {
  const metadata = inputs?.metadata as { labels?: Properties } | undefined;
  return metadata?.labels?.["app.kubernetes.io/name"] === "consul";
}

/** Adds the parents to resources that were listed without. A URN has the parent's type, and our names start with its name. */
export function inferParents(stack: readonly StoredResource[]): StoredResource[] {
  const longestNameFirst = stack
    .filter(({ type }) => type in componentSuffixes)
    .sort((a, b) => getName(b).length - getName(a).length);

  return stack.map((resource) => {
    const isParent = (component: StoredResource): boolean =>
      getPath(component) === getParentPath(resource) && `${getName(resource)}-`.startsWith(`${getName(component)}-`);
    return { ...resource, parent: longestNameFirst.find(isParent)?.urn };
  });
}

export function getName({ urn }: StoredResource): string {
  return parseUrn(urn).name;
}

/** The types of the resource's ancestors and its own type, joined with `$`. */
function getPath({ urn }: StoredResource): string {
  return parseUrn(urn).qualifiedType;
}

function getParentPath(resource: StoredResource): string {
  return getPath(resource).split("$").slice(0, -1).join("$");
}

/** @param kind the last part of a type token, such as Instance or DaemonSet */
export function hasKind({ type }: StoredResource, kind: string): boolean {
  return type.endsWith(`:${kind}`);
}

/** @param suffix the start of the resource name, after the cluster's prefix */
export function listStored({ name, resources }: ClusterState, kind: string, suffix = ""): StoredResource[] {
  return resources.filter((resource) => hasKind(resource, kind) && getName(resource).startsWith(`${name}-${suffix}`));
}

export function findStoredInstance(state: ClusterState, server: string): StoredResource | undefined {
  const name = getEcsResourceNames(state.name).instance(server);
  return listStored(state, "Instance").find((resource) => getName(resource) === name);
}

export function findStoredDisk(state: ClusterState, server: string): StoredResource | undefined {
  const name = getEcsResourceNames(state.name).dataDisk(server);
  return listStored(state, "EcsDisk").find((resource) => getName(resource) === name);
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
