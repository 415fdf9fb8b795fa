import { ConfigMap } from "@pulumi/kubernetes/core/v1/configMap";
import * as pulumi from "@pulumi/pulumi";
import { ports } from "../../lib/consul/config";
import { agentEndpoint, AppEndpoint } from "../../lib/kubernetes/app-endpoint";
import { buildLabels } from "../../lib/kubernetes/labels";
import { AppAccess, EnvVar, tokenEnvironment, TokenReference } from "./app-access";
import type { ClusterAccess } from "./cluster";

/** An environment variable that the downward API fills in. */
export function buildFieldRefEnvVar(name: string, fieldPath: string): EnvVar {
  return { name, valueFrom: { fieldRef: { fieldPath } } };
}

/**
 * The environment variables that point a container at the agent on its own node. A service instance must be
 * deregistered on the agent where it was registered, so the address is never a load balancer.
 */
export function buildAppEnvironment({ port }: AppEndpoint = agentEndpoint): EnvVar[] {
  return [
    // Must come first: Kubernetes expands `$(HOST_IP)` only from earlier variables.
    buildFieldRefEnvVar("HOST_IP", "status.hostIP"),
    buildFieldRefEnvVar("POD_IP", "status.podIP"),
    ...buildAgentEnvVars("$(HOST_IP)", port),
  ];
}

function buildAgentEnvVars(agentHost: string, port: number): { name: string; value: string }[] {
  return [
    { name: "CONSUL_HTTP_ADDR", value: `http://${agentHost}:${port}` },
    // For Spring Cloud Consul.
    { name: "CONFIG_SERVICE_ENABLED", value: "true" },
    { name: "CONFIG_SERVICE_HOST", value: agentHost },
    { name: "CONFIG_SERVICE_PORT", value: String(port) },
  ];
}

/** Combines a token reference with the environment variables of the application that uses the token. */
export function buildAppAccess(token: TokenReference, endpoint: AppEndpoint = agentEndpoint): AppAccess {
  const isOutsideKubernetes = token.secretName === "";
  if (isOutsideKubernetes) return { ...token, environment: buildAgentEnvVars("127.0.0.1", ports.http) };

  return { ...token, environment: [...buildAppEnvironment(endpoint), ...tokenEnvironment(token)] };
}

/**
 * Creates the `consul-access` ConfigMap in each application namespace, for manifests to use in a `configMapRef`.
 * Kubernetes does not expand `$(HOST_IP)` in ConfigMap values, so the address is a node-local Service.
 */
export function createAccessConfigMaps(
  appNamespaces: readonly string[],
  cluster: ClusterAccess,
  endpoint: pulumi.Output<AppEndpoint>,
): void {
  const { scope, provider } = cluster;
  const data = pulumi.all([cluster.namespace, endpoint]).apply(([consulNamespace, { service, port }]) => {
    const envVars = buildAgentEnvVars(`${service}.${consulNamespace}.svc`, port);
    return Object.fromEntries(envVars.map(({ name, value }) => [name, value]));
  });

  for (const namespace of new Set(appNamespaces)) {
    const metadata = { name: "consul-access", namespace, labels: buildLabels("access") };
    new ConfigMap(`${scope.name}-access-${namespace}`, { metadata, data }, { ...scope.opts, provider });
  }
}
