// What the stack and the controller agree on. The files in this folder run in the controller's pod, so they import only
// each other, the shared file that ../files.ts adds, and Node's own modules.

import type { ServicePatterns } from "../../consul/service-patterns";

/** The condition that a pod lists in `readinessGates`. */
export const readinessGate = "consul-alicloud/registered";

/** Serves the probes, `/status` and `/metrics`. */
export const controllerPort = 8080;

export interface LoginConfig {
  /** If empty, all service accounts. */
  readonly serviceAccounts: readonly string[];
  /** Undefined if each account registers the service of its own name. */
  readonly services?: ServicePatterns | undefined;
}

/** What the pods of a namespace can register. */
export interface NamespaceConfig {
  readonly name: string;
  /** By the name of the Secret that holds the token. */
  readonly tokens: Readonly<Record<string, ServicePatterns>>;
  readonly logins: readonly LoginConfig[];
}

export interface PodSelector {
  readonly namespace: string;
  readonly labelSelector?: string;
}

export interface ControllerConfig {
  readonly agentPods: PodSelector;
  readonly agentPort: number;
  readonly namespaces: readonly NamespaceConfig[];
}

/** In a node's error, it shows that the agent's request to the servers has failed. */
export const catalogErrorPrefix = "cannot reach the catalog: ";

/** The response to `GET /status`. The controller is working if both lists of errors are empty. */
export interface ControllerStatus {
  readonly pods: number;
  /** The nodes that have one of those pods. */
  readonly nodes: number;
  /** The namespaces whose pods cannot be watched. */
  readonly namespaceErrors: readonly { readonly namespace: string; readonly error: string }[];
  /** The nodes whose agent cannot be read, or where a change failed. */
  readonly nodeErrors: readonly { readonly node: string; readonly error: string }[];
}

export function listsReadinessGate(spec?: { readonly readinessGates?: readonly { conditionType: string }[] }): boolean {
  return spec?.readinessGates?.some(({ conditionType }) => conditionType === readinessGate) ?? false;
}

/** Every service that some pod of the namespace can register. */
export function listNamespaceServices({ tokens, logins }: NamespaceConfig): ServicePatterns {
  const loginServices = logins.flatMap(
    ({ services, serviceAccounts }) => services ?? (serviceAccounts.length > 0 ? serviceAccounts : ["*"]),
  );
  return [...Object.values(tokens).flat(), ...loginServices];
}
