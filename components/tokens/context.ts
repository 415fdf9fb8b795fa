// What the tokens need to know about the rest of the deployment.

import type { DaemonSet } from "@pulumi/kubernetes/apps/v1/daemonSet";
import type * as pulumi from "@pulumi/pulumi";
import type { ClusterState } from "../../lib/state/cluster-state";
import type { Connect } from "../../lib/transport/consul-client";
import type { Settings } from "../../settings";
import type { ClusterAccess } from "../kubernetes/cluster/cluster";
import type { Scope } from "../scope";

export interface TokenContext {
  readonly settings: Settings;
  readonly scope: Scope;
  /** The state before this update. Undefined if it is unknown. */
  readonly deployed: Promise<ClusterState | undefined>;
  /** Undefined if the stack does not use Kubernetes. */
  readonly cluster: ClusterAccess | undefined;
}

export interface ServerApi {
  readonly serverUrls: pulumi.Output<string[]>;
  readonly caCertificate: pulumi.Output<string>;
  /** Secret. */
  readonly managementToken: pulumi.Output<string>;
}

/** Every shape of stack can rotate the agents' token, so the tokens of add-ons are replaced together with it. */
export interface AgentToken {
  /** Secret. */
  readonly agentToken: pulumi.Output<string>;
  readonly agentTokenGeneration: pulumi.Output<number>;
}

/** The servers that store the tokens. */
export interface TokenServers {
  readonly outputs: ServerApi & AgentToken;
  /** The resources that must exist before anything sends a request to the servers. */
  readonly created: pulumi.Output<pulumi.Resource[]>;
  /** Resolves when they are healthy. */
  readonly ready: pulumi.Output<unknown>;
  /** Creates a client with the management token. Undefined for the servers of `npm start`. */
  readonly connect?: Connect | undefined;
}

export interface TokenAgents {
  /** Undefined unless the agents run in Kubernetes. */
  readonly daemonSet?: DaemonSet;
  /** Resolves when their rollout has finished. */
  readonly ready: pulumi.Output<unknown>;
}
