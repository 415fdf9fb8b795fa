import { DaemonSet } from "@pulumi/kubernetes/apps/v1/daemonSet";
import type * as inputs from "@pulumi/kubernetes/types/input";
import * as pulumi from "@pulumi/pulumi";
import { ports } from "../../../lib/consul/config/node-config";
import { resolveConsulImage } from "../../../lib/pod/image";
import { podLayout } from "../../../lib/pod/pod";
import { readScript, stripComments } from "../../../lib/consul/scripts";
import { KubernetesAgentsSettings, Settings } from "../../../settings";
import { JoinConfig } from "../../agent-node";
import { runAfter } from "../../lifecycle";
import { createAgentFiles } from "./agent-files";
import { buildAgentProbes } from "./agent-probes";
import { createAgentRollout } from "./agent-rollout";
import { buildFieldRefEnvVar } from "../apps/app-environment";
import { buildCacheAnnotations } from "../../guards/cache";
import { ClusterAccess } from "../cluster/cluster";
import { createComponent, createNodeLocalService, createServiceAccount, skipAwait } from "../cluster/objects";
import {
  buildNodeAffinity,
  buildPodMetadata,
  buildPodSpec,
  containerSecurityContext,
  keepDuringScaleDown,
  Mount,
} from "../cluster/pod";
import { gossipPorts } from "../servers/server-services";

/** The ports on which an agent serves applications. Services refer to them by name. */
const clientPorts = [
  { name: "http", port: ports.http, protocol: "TCP" },
  { name: "dns-tcp", port: ports.dns, protocol: "TCP" },
  { name: "dns-udp", port: ports.dns, protocol: "UDP" },
];

const { user, group, dataDir } = podLayout;
const nodeNameEnvVar = buildFieldRefEnvVar("NODE_NAME", "spec.nodeName");

export interface KubernetesAgents {
  readonly daemonSet: DaemonSet;
  /** Resolves when the agents have been rolled out or reloaded. */
  readonly ready: pulumi.Output<unknown>;
}

/** Runs a Consul client agent on every node except virtual ones, on the host network and with its data on the host. */
export function createKubernetesAgents(
  agents: KubernetesAgentsSettings,
  cluster: ClusterAccess,
  servers: JoinConfig,
  dependsOn: pulumi.Input<pulumi.Resource[]>,
): KubernetesAgents {
  const { settings } = cluster;
  const component = createComponent("KubernetesAgents", "agent", cluster);
  const { name, namespace, labels, parent } = component;

  const files = createAgentFiles(component, cluster, agents, servers, dependsOn);

  // The only host path that the pod mounts. /etc/localtime may be missing on a node, so logs are in UTC.
  const dataMount: Mount = {
    name: "data",
    path: dataDir,
    writable: true,
    volume: { hostPath: { path: agents.hostDataPath, type: "DirectoryOrCreate" } },
  };
  const mounts = [...files.mounts, dataMount];
  const serviceAccountName = createServiceAccount(component, "consul-agent");
  const podSpec = buildAgentPodSpec(settings, agents, files.command, mounts, serviceAccountName);

  const { maxUnavailable, minReadySeconds } = agents.updatePace;
  const rollout = createAgentRollout(component, cluster, maxUnavailable);
  const annotations = { ...skipAwait, ...buildCacheAnnotations(agents) };
  const daemonSet = new DaemonSet(
    name,
    {
      metadata: { name: "consul-agent", namespace, labels, annotations },
      spec: {
        selector: { matchLabels: labels },
        minReadySeconds,
        revisionHistoryLimit: 10,
        // By default, Kubernetes itself stops a bad change at one node. The rollout speeds up after that canary.
        updateStrategy: { type: "RollingUpdate", rollingUpdate: { maxUnavailable: maxUnavailable ?? 1, maxSurge: 0 } },
        template: {
          metadata: buildPodMetadata(labels, keepDuringScaleDown, cluster.podMetadata, agents),
          spec: podSpec,
        },
      },
    },
    {
      parent,
      dependsOn: pulumi.output(dependsOn).apply(async (resources) => [...resources, await files.secret]),
      hooks: rollout.hooks,
      customTimeouts: { delete: "10m" },
    },
  );

  // For applications that prefer a DNS name to the host IP.
  const servicePorts = clientPorts.map((port) => ({ ...port, targetPort: port.name }));
  createNodeLocalService(component, "consul-agent", { ports: servicePorts });

  return { daemonSet, ready: runAfter(rollout.rollOut(daemonSet), files.reload) };
}

function buildAgentPodSpec(
  settings: Settings,
  agents: KubernetesAgentsSettings,
  command: pulumi.Output<string[]>,
  mounts: readonly Mount[],
  serviceAccountName: pulumi.Output<string>,
): inputs.core.v1.PodSpec {
  return buildPodSpec({
    name: "consul",
    image: resolveConsulImage(settings, agents.image),
    command,
    env: [
      nodeNameEnvVar,
      buildFieldRefEnvVar("HOST_IP", "status.hostIP"),
      buildFieldRefEnvVar("POD_IP", "status.podIP"),
      buildFieldRefEnvVar("POD_NAMESPACE", "metadata.namespace"),
      // For `kubectl exec`: the agent listens on the host IP, not on loopback.
      { name: "CONSUL_HTTP_ADDR", value: `http://$(HOST_IP):${ports.http}` },
    ],
    resources: agents.resources,
    mounts,
    spec: {
      serviceAccountName,
      priorityClassName: agents.priorityClassName,
      terminationGracePeriodSeconds: 30,
      hostNetwork: true,
      // With ClusterFirst, a pod on the host network silently falls back to the host's resolver.
      dnsPolicy: "ClusterFirstWithHostNet",
      tolerations: [...agents.tolerations],
      affinity: { nodeAffinity: buildNodeAffinity() },
      securityContext: { fsGroup: group, seccompProfile: { type: "RuntimeDefault" } },
      initContainers: [buildDataInitContainer(settings, agents)],
    },
    imagePullPolicy: "IfNotPresent",
    ports: [...clientPorts, ...gossipPorts].map(({ name, protocol, port }) => ({
      name,
      protocol,
      containerPort: port,
      hostPort: port,
    })),
    ...buildAgentProbes(),
    securityContext: { ...containerSecurityContext, runAsNonRoot: true, runAsUser: user, runAsGroup: group },
  });
}

/** Prepares the data directory on the host. Runs as root to change its owner. */
function buildDataInitContainer(
  settings: Settings,
  { image, resources }: KubernetesAgentsSettings,
): inputs.core.v1.Container {
  // The directory may come from a legacy agent, whatever the servers are.
  const legacyChecks = readScript("host/agent-pod/legacy-checks.sh");
  const script = stripComments(legacyChecks + readScript("host/agent-pod/agent-data.sh"));
  return {
    name: "prepare-data",
    image: resolveConsulImage(settings, image).name,
    command: ["/bin/sh", "-c", script, "agent-data.sh", dataDir, `${user}:${group}`],
    env: [nodeNameEnvVar],
    resources,
    securityContext: {
      ...containerSecurityContext,
      runAsUser: 0,
      capabilities: { drop: ["ALL"], add: ["CHOWN", "DAC_OVERRIDE"] },
    },
    volumeMounts: [{ name: "data", mountPath: dataDir }],
  };
}
