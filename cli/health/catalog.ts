// What `status` compares: the service instances in the catalog, and the pods in Kubernetes.

import type { V1Pod } from "@kubernetes/client-node";
import type { InjectedApp } from "../../lib/apps/injection";
import type { NamespaceConfig } from "../../lib/controller/runtime/config";
import type { Settings } from "../../settings";

export type App = Pick<NonNullable<Settings["apps"]>[number], "name" | "namespace" | "services" | "preset">;

export interface Instance {
  readonly nodeAddress: string;
  readonly service: string;
  readonly id: string;
  /** Empty if it is the node's address. */
  readonly address: string;
  readonly port: number;
  readonly isPassing: boolean;
  /** Whether Spring registered it with a TTL check, and no check sends it a request. */
  readonly hasOnlySpringHeartbeat: boolean;
}

export interface Registrations {
  readonly stackName: string;
  readonly consulNamespace: string;
  readonly apps: readonly App[];
  /** The namespaces that the stack's controller follows. */
  readonly followed: readonly NamespaceConfig[];
  /** The applications that the admission policy connects. */
  readonly injected: readonly InjectedApp[];
  readonly instances: readonly Instance[];
  /** The pods of all namespaces. */
  readonly pods: readonly V1Pod[];
}
