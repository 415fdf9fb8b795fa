import type { V1Container, V1Job, V1PodSpec, V1PodTemplateSpec } from "@kubernetes/client-node";
import { podLayout } from "../../pod/pod";

/** The fields of one of the client's model classes, as plain data. */
type Manifest<Model> = { [Field in keyof Model]: Manifest<Model[Field]> };

export const validationContainerName = "validate";

/** Long enough to read why a pod failed. */
const keepFinishedSeconds = 60;

/**
 * `consul validate` takes no agent flags, so the addresses go into a file. Without them, it fails on a host that has
 * several private addresses. It reads the reloadable settings only under a name that ends in .json.
 */
const validateScript = `work=$1 address=$2 config=$3 secrets=$4 &&
printf '{"bind_addr":"%s","advertise_addr":"%s","client_addr":"%s"}' "$address" "$address" "$address" >"$work/flags.json" &&
cat "$secrets/settings" >"$work/settings.json" &&
exec consul validate "$config" "$secrets" "$work/settings.json" "$work/flags.json"`;

export interface ValidationJobOptions {
  readonly name: string;
  readonly node: string;
  /** They must override a label of the DaemonSet's selector, or the pod would count as an agent. */
  readonly labels: Readonly<Record<string, string>>;
  readonly deadlineSeconds: number;
}

/**
 * Builds a Job that validates the image and the files of an agent pod, next to a running agent. Unlike a bare pod,
 * Kubernetes ends and deletes it if `pulumi up` is killed.
 */
export function buildValidationJob(
  { metadata, spec }: Manifest<V1PodTemplateSpec>,
  { name, node, labels, deadlineSeconds }: ValidationJobOptions,
): Manifest<V1Job> {
  const podSpec: Manifest<V1PodSpec> = {
    ...spec,
    nodeName: node,
    // The node's agent may predate a taint or a change of its tolerations.
    tolerations: [{ operator: "Exists" }],
    // On a full node, the kubelet would evict applications to admit a critical pod.
    priorityClassName: undefined,
    restartPolicy: "Never",
    terminationGracePeriodSeconds: 1,
    initContainers: undefined,
    containers: spec?.containers.slice(0, 1).map(buildContainer) ?? [],
    // The data on the host belongs to the running agent.
    volumes: spec?.volumes?.map((volume) => (volume.hostPath ? { name: volume.name, emptyDir: {} } : volume)),
  };

  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: { name, labels },
    spec: {
      backoffLimit: 0,
      activeDeadlineSeconds: deadlineSeconds,
      ttlSecondsAfterFinished: keepFinishedSeconds,
      template: { metadata: { ...metadata, labels: { ...metadata?.labels, ...labels } }, spec: podSpec },
    },
  };
}

/** Leaves out the agent's ports and probes. */
function buildContainer(agent: Manifest<V1Container>): Manifest<V1Container> {
  const { image, imagePullPolicy, env, securityContext, volumeMounts, resources } = agent;
  const { dataDir, configDir, secretDir } = podLayout;

  return {
    name: validationContainerName,
    image,
    imagePullPolicy,
    command: ["/bin/sh", "-c", validateScript, "validate", dataDir, "$(HOST_IP)", configDir, secretDir],
    env,
    securityContext,
    volumeMounts,
    // Fits on a node whose CPU and memory are fully requested.
    resources: { requests: { cpu: "0", memory: "0" }, limits: resources?.limits },
    // Puts Consul's error into the pod's status, so that reading it needs no access to logs.
    terminationMessagePolicy: "FallbackToLogsOnError",
  };
}
