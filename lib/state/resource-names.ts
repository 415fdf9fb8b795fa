// Names that the components give to resources, and that commands look for. Changing one replaces the resource.

import { accessConfigMapSuffix, tokenSecretSuffix } from "../apps/object-names";
import { serverStatefulSetName } from "../pod/pod";

/** The prefix of all resource names, unless the cluster is a `ConsulCluster` with a name of its own. */
export const defaultClusterName = "consul";

export const clusterComponentType = "consul:index:ConsulCluster";

/** The resource that has all outputs of a stack that exports no secrets. */
export const storedOutputsType = "consul:index:StoredOutputs";
export const storedOutputsName = `${defaultClusterName}-outputs`;

/** The name of the Kubernetes provider. */
export function getProviderName(cluster: string): string {
  return cluster === defaultClusterName ? "cluster" : `${cluster}-cluster`;
}

/** The description of the rules that a stack adds to the security group of the Kubernetes nodes. */
export const nodeGossipDescription = "Gossip from a Consul server";

export function getTrustName(cluster = defaultClusterName): string {
  return `${cluster}-trust`;
}

/** The Stash in which the guard stores the deployment record. */
export function getRecordName(cluster: string): string {
  return `${cluster}-owned-objects`;
}

/** Ends the name of the Stash that depends on every other resource of a protected cluster. */
export const deletionProtectionSuffix = "-deletion-protection";

export function getAccessName(cluster = defaultClusterName): string {
  return `${cluster}-access`;
}

/** The component that creates the agents' token on existing servers. */
export function getAgentsAccessName(cluster: string): string {
  return `${cluster}-agents-access`;
}

/** The Stash that records the stack ID in the labels of a component's ACL objects. @param access the component's name */
export function getOwnerRecordName(access: string): string {
  return `${access}-owner`;
}

/** Names the resource of one generation of a credential. */
export type GenerationName = (generation: number) => string;

/** @param trust from `getTrustName` */
export function getTrustResourceNames(trust: string) {
  return {
    gossipKey: (generation: number) => `${trust}-gossip-key-${generation}`,
    gossipTimestamp: (generation: number) => `${trust}-gossip-since-${generation}`,
    caKey: (generation: number) => `${trust}-ca-key-${generation}`,
    caCertificate: (generation: number) => `${trust}-ca-${generation}`,
    agentToken: (generation: number) => `${trust}-agent-token-${generation}`,
    managementToken: (generation: number) => appendGeneration(`${trust}-management-token`, generation),
    managementOverlap: `${trust}-management-overlap`,
    serverToken: (server: string, generation: number) => appendGeneration(`${trust}-${server}-token`, generation),
    serverKey: (server: string, generation: number) => appendGeneration(`${trust}-${server}-key`, generation),
    serverCertificate: (server: string) => `${trust}-${server}-cert`,
  };
}

/** For resources that earlier releases named without a generation. */
export function appendGeneration(resourceName: string, generation: number): string {
  return generation === 1 ? resourceName : `${resourceName}-v${generation}`;
}

/** @returns the generation at the end of a name, or undefined if the resource belongs to another credential */
export function parseGeneration(resourceName: string, getName: GenerationName): number | undefined {
  const generation = Number(/\d+$/.exec(resourceName)?.[0]);
  return Number.isInteger(generation) && getName(generation) === resourceName ? generation : undefined;
}

/** @param access from `getAccessName` */
export function getHolderTokenName(access: string, holder: string, generation: number): string {
  return `${access}-${holder}-${generation}`;
}

/** The inverse of `getHolderTokenName`. Undefined for any other resource. */
export function parseTokenHolder(access: string, resourceName: string): string | undefined {
  return resourceName.startsWith(access) ? /^-(.+)-\d+$/.exec(resourceName.slice(access.length))?.[1] : undefined;
}

/** The Kubernetes Secret that holds an application's token. */
export function getAppSecretName(app: string): string {
  return app + tokenSecretSuffix;
}

export function getAppConfigMapName(app: string): string {
  return app + accessConfigMapSuffix;
}

/** Has the name of the auth method, in each namespace of consul:logins. */
export const loginConfigMapName = "consul-login";

export function getEcsResourceNames(cluster = defaultClusterName) {
  return {
    deploymentSet: `${cluster}-hosts`,
    instance: (server: string) => `${cluster}-${server}`,
    dataDisk: (server: string) => `${cluster}-${server}-data`,
    attachment: (server: string) => `${cluster}-${server}-attachment`,
  };
}

/** The name of a server's data disk in ECS. */
export function getDiskName(server: string): string {
  return `${server}-data`;
}

/** The PersistentVolumeClaim of a server pod, unless the servers share `nfsClaimName`. */
export function getClaimName(pod: string): string {
  return `data-${pod}`;
}

export const nfsClaimName = `${serverStatefulSetName}-data`;

/** The name of the resource that holds a cluster's ID in the Pulumi state. */
export function getClusterIdResourceName(scopeName: string): string {
  return `${scopeName}-cluster-id`;
}
