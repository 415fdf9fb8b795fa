import { ConfigMap } from "@pulumi/kubernetes/core/v1/configMap";
import * as pulumi from "@pulumi/pulumi";
import { ports } from "../../lib/consul/config";
import { AppAccess, EnvVar, tokenEnvironment, TokenReference } from "./app-access";
import type { ClusterAccess } from "./cluster";
import { buildLabels } from "./objects";

/** An environment variable that the downward API fills in. */
export function buildFieldRefEnvVar(name: string, fieldPath: string): EnvVar {
  return { name, valueFrom: { fieldRef: { fieldPath } } };
}

/**
 * The environment variables that point a container at the agent on its own node. A service instance must be
 * deregistered on the agent where it was registered, so the address is never a load balancer.
 */
export function buildAppEnvironment(): EnvVar[] {
  return [
    // Must come first: Kubernetes expands `$(HOST_IP)` only from earlier variables.
    buildFieldRefEnvVar("HOST_IP", "status.hostIP"),
    buildFieldRefEnvVar("POD_IP", "status.podIP"),
    ...buildAgentEnvVars("$(HOST_IP)"),
  ];
}

function buildAgentEnvVars(agentHost: string): { name: string; value: string }[] {
  return [
    { name: "CONSUL_HTTP_ADDR", value: `http://${agentHost}:${ports.http}` },
    // For Spring Cloud Consul.
    { name: "CONFIG_SERVICE_ENABLED", value: "true" },
    { name: "CONFIG_SERVICE_HOST", value: agentHost },
    { name: "CONFIG_SERVICE_PORT", value: String(ports.http) },
  ];
}

/** Combines a token reference with the environment variables of the application that uses the token. */
export function buildAppAccess(token: TokenReference): AppAccess {
  const isOutsideKubernetes = token.secretName === "";
  if (isOutsideKubernetes) return { ...token, environment: buildAgentEnvVars("127.0.0.1") };

  return { ...token, environment: [...buildAppEnvironment(), ...tokenEnvironment(token)] };
}

/**
 * Creates the `consul-access` ConfigMap in each application namespace, for manifests to use in a `configMapRef`.
 * Kubernetes does not expand `$(HOST_IP)` in ConfigMap values, so the address is the node-local agent Service.
 */
export function createAccessConfigMaps(appNamespaces: readonly string[], cluster: ClusterAccess): void {
  const { scope, provider } = cluster;
  const data = pulumi.output(cluster.namespace).apply((consulNamespace) => {
    const envVars = buildAgentEnvVars(`consul-agent.${consulNamespace}.svc`);
    return Object.fromEntries(envVars.map(({ name, value }) => [name, value]));
  });

  for (const namespace of new Set(appNamespaces)) {
    const metadata = { name: "consul-access", namespace, labels: buildLabels("access") };
    new ConfigMap(`${scope.name}-access-${namespace}`, { metadata, data }, { ...scope.opts, provider });
  }
}
