import { Deployment } from "@pulumi/kubernetes/apps/v1/deployment";
import { Role } from "@pulumi/kubernetes/rbac/v1/role";
import { RoleBinding } from "@pulumi/kubernetes/rbac/v1/roleBinding";
import { PriorityClass } from "@pulumi/kubernetes/scheduling/v1/priorityClass";
import type * as inputs from "@pulumi/kubernetes/types/input";
import * as pulumi from "@pulumi/pulumi";
import { ports } from "../../../lib/consul/config/node-config";
import { buildControllerCommand, buildControllerFiles, controllerName } from "../../../lib/controller/files";
import { controllerPort, NamespaceConfig } from "../../../lib/controller/runtime/config";
import { formatLabelSelector } from "../../../lib/kubernetes/api";
import { buildLabels } from "../../../lib/kubernetes/labels";
import { resolveConsulImage } from "../../../lib/pod/image";
import { podLayout } from "../../../lib/pod/pod";
import { KubernetesAgentsSettings, Settings } from "../../../settings";
import { buildFieldRefEnvVar } from "../apps/app-environment";
import { ClusterAccess } from "../cluster/cluster";
import { Component, createComponent, createServiceAccount } from "../cluster/objects";
import { buildNodeAffinity, buildPodMetadata, buildPodSpec, createFileMounts, Mount } from "../cluster/pod";

export interface ControllerArgs {
  readonly agents: KubernetesAgentsSettings;
  readonly namespaces: readonly NamespaceConfig[];
  /** Secret. Empty if the servers have no ACLs. */
  readonly token: pulumi.Input<string>;
}

export interface Controller {
  readonly deployment: Deployment;
  /** The name of the Secret with its token. Each token gets a new one. */
  readonly secretName: pulumi.Output<string>;
}

const accountDir = "/var/run/secrets/kubernetes.io/serviceaccount";

/** The highest value outside the system classes. */
const priority = 1_000_000_000;

/** Kubernetes' default is to leave a pod on a lost node for five minutes. */
const lostNodeTolerations = ["not-ready", "unreachable"].map((taint) => ({
  key: `node.kubernetes.io/${taint}`,
  operator: "Exists",
  effect: "NoExecute",
  tolerationSeconds: 5,
}));

/** Runs the controller that follows the applications' pods. Both replicas are active, so a lost node interrupts nothing. */
export function createController(cluster: ClusterAccess, { agents, namespaces, token }: ControllerArgs): Controller {
  const component = createComponent("Controller", "controller", cluster);
  const { name, namespace, labels, parent } = component;

  const serviceAccountName = createServiceAccount(component, controllerName);
  const bindings = listRoles(component, cluster, namespaces).map((role) =>
    grantRole(component, role, serviceAccountName),
  );

  const labelSelector = formatLabelSelector(buildLabels("agent"));
  const files = pulumi
    .output(namespace)
    .apply((namespace) =>
      buildControllerFiles({ agentPods: { namespace, labelSelector }, agentPort: ports.http, namespaces }),
    );
  const { mounts, secretName } = createFileMounts(component, files, pulumi.output({ token }));
  const podSpec = buildControllerPodSpec(cluster.settings, agents, labels, mounts, serviceAccountName);
  // Whoever deploys into an existing namespace may have no permissions outside it.
  const priorityClassName = cluster.settings.cluster?.createNamespace ? createPriorityClass(component) : undefined;

  const deployment = new Deployment(
    name,
    {
      metadata: { name: controllerName, namespace, labels },
      spec: {
        replicas: 2,
        selector: { matchLabels: labels },
        // On full nodes, a new replica needs the place of an old one.
        strategy: { type: "RollingUpdate", rollingUpdate: { maxUnavailable: 1, maxSurge: 2 } },
        progressDeadlineSeconds: 300,
        template: { metadata: buildPodMetadata(labels, cluster.podMetadata), spec: { ...podSpec, priorityClassName } },
      },
    },
    { parent, dependsOn: bindings },
  );
  return { deployment, secretName };
}

/** No application can preempt the controller, and unlike with a system class, it preempts none. @returns its name */
function createPriorityClass({ name, namespace, labels, parent }: Component): pulumi.Output<string> {
  // The name is cluster-wide, and another stack may use another namespace of the same cluster.
  const metadata = { name: pulumi.interpolate`${controllerName}.${namespace}`, labels };
  const args = { metadata, value: priority, preemptionPolicy: "Never" };
  return new PriorityClass(`${name}-priority`, args, { parent }).metadata.name;
}

interface RoleArgs {
  readonly resourceName: string;
  readonly metadata: inputs.meta.v1.ObjectMeta;
  readonly rules: inputs.rbac.v1.PolicyRule[];
}

function listRoles(
  { name, namespace, labels }: Component,
  { scope }: ClusterAccess,
  followed: readonly NamespaceConfig[],
): RoleArgs[] {
  const appRoles = followed.map((app) => ({
    resourceName: `${name}-${app.name}`,
    metadata: { name: controllerName, namespace: app.name, labels },
    rules: [
      { apiGroups: [""], resources: ["pods"], verbs: ["get", "list", "watch"] },
      // For the readiness gate.
      { apiGroups: [""], resources: ["pods/status"], verbs: ["patch"] },
    ],
  }));

  // It sends its token only to nodes with an agent. A name with the component's prefix would mean a followed namespace.
  const agentRole = {
    resourceName: `${scope.name}-watch-agents`,
    metadata: { name: `${controllerName}-agents`, namespace, labels },
    rules: [{ apiGroups: [""], resources: ["pods"], verbs: ["list", "watch"] }],
  };
  return [...appRoles, agentRole];
}

function grantRole(
  { namespace, parent }: Component,
  { resourceName, metadata, rules }: RoleArgs,
  accountName: pulumi.Output<string>,
): RoleBinding {
  const role = new Role(resourceName, { metadata, rules }, { parent });

  const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: role.metadata.name };
  const subjects = [{ kind: "ServiceAccount", name: accountName, namespace }];
  return new RoleBinding(`${resourceName}-binding`, { metadata, roleRef, subjects }, { parent });
}

function buildControllerPodSpec(
  settings: Settings,
  { controller }: KubernetesAgentsSettings,
  labels: Component["labels"],
  mounts: readonly Mount[],
  serviceAccountName: pulumi.Output<string>,
): inputs.core.v1.PodSpec {
  const probe = (path: string) => ({ httpGet: { path, port: "http" }, timeoutSeconds: 5 });

  return buildPodSpec({
    name: "controller",
    image: resolveConsulImage(settings, controller.image),
    imagePullPolicy: "IfNotPresent",
    command: buildControllerCommand(podLayout.configDir, accountDir),
    env: [
      buildFieldRefEnvVar("POD_IP", "status.podIP"),
      { name: "CONSUL_HTTP_TOKEN_FILE", value: `${podLayout.secretDir}/token` },
    ],
    ports: [{ name: "http", containerPort: controllerPort }],
    resources: controller.resources,
    mounts,
    readinessProbe: { ...probe("/ready"), periodSeconds: 3, failureThreshold: 3 },
    livenessProbe: { ...probe("/live"), periodSeconds: 10, failureThreshold: 3, terminationGracePeriodSeconds: 1 },
    spec: {
      serviceAccountName,
      automountServiceAccountToken: true,
      tolerations: [...lostNodeTolerations, ...controller.tolerations],
      affinity: { nodeAffinity: buildNodeAffinity() },
      topologySpreadConstraints: [
        {
          topologyKey: "kubernetes.io/hostname",
          maxSkew: 1,
          whenUnsatisfiable: "DoNotSchedule",
          nodeTaintsPolicy: "Honor",
          labelSelector: { matchLabels: labels },
          matchLabelKeys: ["pod-template-hash"],
        },
      ],
    },
  });
}
