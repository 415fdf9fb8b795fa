import type { RegisteredResource } from "../../../cli/offline/resource-recorder";

/** A Kubernetes object as submitted to the API server. */
export interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly [field: string]: unknown;
}

/** Whether a registered resource is a Kubernetes object. Its inputs are then the manifest. */
export function isKubernetesObject({ type, custom }: RegisteredResource): boolean {
  return custom && type.startsWith("kubernetes:");
}

/** A CustomResourceDefinition that accepts any fields. */
export function buildCrd(group: string, version: string, kind: string): Manifest {
  const plural = `${kind.toLowerCase()}s`;
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const versions = [{ name: version, served: true, storage: true, schema }];

  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: "Namespaced", names: { kind, plural }, versions },
  };
}

export const monitoringCrds = ["PodMonitor", "ServiceMonitor", "PrometheusRule"].map((kind) =>
  buildCrd("monitoring.coreos.com", "v1", kind),
);

const zones = ["cn-hangzhou-h", "cn-hangzhou-i", "cn-hangzhou-j"] as const;

/** Eleven ECS nodes in three zones, as ACK names and labels them. */
export const realNodes: readonly Manifest[] = Array.from({ length: 11 }, (_, index) => {
  const zone = zones[index % zones.length] ?? zones[0];
  const address = `10.16.${(index % zones.length) + 1}.${20 + index}`;
  return buildNode(
    `cn-hangzhou.${address}`,
    address,
    index,
    {
      "alibabacloud.com/nodepool-id": "np0123456789abcdef0123456789abcdef",
      "node.kubernetes.io/instance-type": "ecs.g7.xlarge",
      "topology.kubernetes.io/region": "cn-hangzhou",
      "topology.kubernetes.io/zone": zone,
    },
    { cpu: "4", memory: "16Gi", pods: "64" },
  );
});

/** Two virtual nodes (ECI), with label and taint as ACK sets them (docs/contributing/assumptions/cloud.md, "ACK"). */
export const virtualNodes: readonly Manifest[] = ["cn-hangzhou-h", "cn-hangzhou-i"].map((zone, index) => {
  const labels = { type: "virtual-kubelet", "kubernetes.io/role": "agent", "topology.kubernetes.io/zone": zone };
  const capacity = { cpu: "960", memory: "3840Gi", pods: "5000" };
  const taint = { key: "virtual-kubelet.io/provider", value: "alibabacloud", effect: "NoSchedule" };
  return buildNode(`virtual-kubelet-${zone}`, `10.16.9.${20 + index}`, realNodes.length + index, labels, capacity, [
    taint,
  ]);
});

/** Builds any number of further nodes. They can run only pods on the host network. */
export function buildExtraNodes(count: number): Manifest[] {
  return Array.from({ length: count }, (_, index) => {
    const address = `10.17.${Math.floor(index / 250)}.${(index % 250) + 1}`;
    const node = buildNode(`cn-hangzhou.${address}`, address, 0, {}, { cpu: "4", memory: "16Gi", pods: "64" });
    return { ...node, spec: {} };
  });
}

function buildNode(
  name: string,
  address: string,
  index: number,
  labels: Record<string, string>,
  capacity: Record<string, string>,
  taints: readonly object[] = [],
): Manifest {
  return {
    apiVersion: "v1",
    kind: "Node",
    metadata: {
      name,
      labels: { "kubernetes.io/arch": "amd64", "kubernetes.io/hostname": name, "kubernetes.io/os": "linux", ...labels },
    },
    spec: { podCIDR: `10.64.${index}.0/24`, podCIDRs: [`10.64.${index}.0/24`], taints },
    status: {
      addresses: [
        { type: "InternalIP", address },
        { type: "Hostname", address: name },
      ],
      capacity,
      allocatable: capacity,
    },
  };
}

/** Builds a storage class and volumes in every zone, in place of those that a CSI driver would provision. */
export function buildZonalVolumes(storageClass: string, size: string, perZone: number): Manifest[] {
  const buildVolumes = (zone: string) =>
    Array.from({ length: perZone }, (_, index): Manifest => {
      const name = `${storageClass}-${zone}-${index}`;
      const inZone = { key: "topology.kubernetes.io/zone", operator: "In", values: [zone] };
      return {
        apiVersion: "v1",
        kind: "PersistentVolume",
        metadata: { name },
        spec: {
          accessModes: ["ReadWriteOnce"],
          capacity: { storage: size },
          local: { path: `/mnt/${name}` },
          nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [inZone] }] } },
          persistentVolumeReclaimPolicy: "Retain",
          storageClassName: storageClass,
        },
      };
    });
  return [
    {
      apiVersion: "storage.k8s.io/v1",
      kind: "StorageClass",
      metadata: { name: storageClass },
      provisioner: "kubernetes.io/no-provisioner",
      volumeBindingMode: "WaitForFirstConsumer",
    },
    ...zones.flatMap(buildVolumes),
  ];
}

/** Delays of the simulated kubelets, in milliseconds. */
export interface KubeletDelays {
  /** From scheduling a pod until it is ready. */
  readonly start: number;
  /** From deleting a pod until it is gone. */
  readonly stop: number;
  /** From starting a Job's pod until it succeeds. */
  readonly work: number;
}

/** A pod with this image stays in ImagePullBackOff. */
export const missingImage = "registry.invalid/consul:missing";

/** kwok ignores a node or a pod while it has this annotation, as if the kubelet had stopped. */
export const kubeletStoppedAnnotation = "kubelet-stopped";

/** Configures kwok to simulate kubelets: nodes become ready, pods start and terminate, and Job pods complete. */
export function buildKwokConfig(delays: KubeletDelays): object[] {
  const terminating = { key: ".metadata.deletionTimestamp", operator: "Exists" };
  const notTerminating = { key: ".metadata.deletionTimestamp", operator: "DoesNotExist" };
  const inPhase = (phase: string) => ({ key: ".status.phase", operator: "In", values: [phase] });

  const notReady = {
    key: '.status.conditions.[] | select(.type == "Ready") | .status',
    operator: "NotIn",
    values: ["True"],
  };

  const kubeletRuns = { key: `.metadata.annotations["${kubeletStoppedAnnotation}"]`, operator: "DoesNotExist" };
  const image = { key: ".spec.containers.[].image", values: [missingImage] };
  const imageExists = { ...image, operator: "NotIn" };
  const imageIsMissing = { ...image, operator: "In" };
  const hasNoStatus = { key: ".status.containerStatuses", operator: "DoesNotExist" };

  const ownedByJob = { key: ".metadata.ownerReferences.[].kind", operator: "In", values: ["Job"] };
  return [
    {
      apiVersion: "config.kwok.x-k8s.io/v1alpha1",
      kind: "KwokConfiguration",
      // One worker for each node, as each real node has its own kubelet. kwok's default is four for all nodes.
      options: { nodeLeaseParallelism: 16, nodePlayStageParallelism: 16, podPlayStageParallelism: 16 },
    },
    buildStage("Node", "node-ready", 0, [notReady, kubeletRuns], { statusTemplate: nodeReady }),
    buildStage("Pod", "pod-running", delays.start, [notTerminating, inPhase("Pending"), imageExists], {
      statusTemplate: podRunning,
    }),
    buildStage("Pod", "pod-pull-failed", delays.start, [notTerminating, hasNoStatus, imageIsMissing], {
      statusTemplate: podPullFailed,
    }),
    buildStage("Pod", "pod-succeeded", delays.work, [notTerminating, inPhase("Running"), ownedByJob], {
      statusTemplate: podSucceeded,
    }),
    buildStage("Pod", "pod-gone", delays.stop, [terminating, kubeletRuns], { delete: true }),
  ];
}

// YAML templates that are patched into the status. Lines begin in the first column: kwok trims only the first line.
const now = "{{ Now | Quote }}";

const nodeReady = `
conditions:
- type: Ready
  status: "True"
  reason: KubeletReady
  message: kubelet is posting ready status
  lastHeartbeatTime: ${now}
  lastTransitionTime: ${now}
`;

const completed = `terminated: {exitCode: 0, reason: Completed, startedAt: ${now}, finishedAt: ${now}}`;

const podRunning = `
phase: Running
startTime: ${now}
${renderConditions("True", ["PodReadyToStartContainers", "Initialized", "ContainersReady", "Ready"])}
${renderAddresses("hostIP", "NodeIPsWith .spec.nodeName")}
${renderAddresses(
  "podIP",
  "PodIPsWith .spec.nodeName (or .spec.hostNetwork false) .metadata.uid .metadata.name .metadata.namespace",
)}
${renderContainerStatuses("initContainerStatuses", ".spec.initContainers", false, completed)}
${renderContainerStatuses("containerStatuses", ".spec.containers", true, `running: {startedAt: ${now}}`)}
`;

const podPullFailed = `
startTime: ${now}
${renderConditions("False", ["ContainersReady", "Ready"])}
${renderContainerStatuses("containerStatuses", ".spec.containers", false, "waiting: {reason: ImagePullBackOff}")}
`;

const podSucceeded = `
phase: Succeeded
${renderConditions("False", ["ContainersReady", "Ready"])}
${renderContainerStatuses("containerStatuses", ".spec.containers", false, completed)}
`;

function renderConditions(status: "True" | "False", types: readonly string[]): string {
  const lines = types.map((type) => `- {type: ${type}, status: "${status}", lastTransitionTime: ${now}}`);
  return ["conditions:", ...lines].join("\n");
}

function renderAddresses(field: string, expression: string): string {
  return `{{ with ${expression} }}
${field}: {{ index . 0 | Quote }}
${field}s:
{{ range . }}
- ip: {{ . | Quote }}
{{ end }}
{{ end }}`;
}

function renderContainerStatuses(field: string, source: string, ready: boolean, state: string): string {
  return `${field}:
{{ range ${source} }}
- name: {{ .name | Quote }}
  image: {{ .image | Quote }}
  imageID: ""
  ready: ${ready}
  started: ${ready}
  restartCount: 0
  state: {${state}}
{{ end }}`;
}

function buildStage(
  kind: "Node" | "Pod",
  name: string,
  delay: number,
  matchExpressions: readonly object[],
  next: object,
): object {
  return {
    apiVersion: "kwok.x-k8s.io/v1alpha1",
    kind: "Stage",
    metadata: { name },
    spec: {
      resourceRef: { apiGroup: "v1", kind },
      selector: { matchExpressions },
      delay: { durationMilliseconds: delay },
      next,
    },
  };
}
