// The pods that stand for an application. They only sleep: `verify` runs each step in them, so that no token is stored
// in a Secret or a pod spec.

import { summarizePod } from "../../../lib/update/agents/pod-status";
import { podLayout } from "../../../lib/pod/pod";
import { ApiError } from "../../../lib/kubernetes/api";
import { buildLabels } from "../../../lib/kubernetes/labels";
import { isPodReady, Pod } from "../../../lib/kubernetes/pod";
import { Agent, imagePullFix, isImagePullError } from "./agents";
import { Context, retryUntil } from "./context";
import { selectEndpoint } from "../../health/endpoints";
import { listPods } from "./kubernetes";
import { HopCheck, fail, formatNames, pass } from "./report";
import { runLifetimeSeconds } from "./run-name";

/** The label whose value is the run's name. */
export const runLabel = "app.kubernetes.io/instance";

/** A running test pod. */
export interface TestPod {
  readonly name: string;
  readonly address: string;
  /** The agent on its node. */
  readonly agent: Agent;
}

/** A pod that starts slowly, without an error, gets this long even if the timeout is shorter. */
const startTimeoutSeconds = 120;

/** With `restrictedPod`, it meets the restricted Pod Security Standard, and a quota that requires limits. */
export const restrictedContainer = {
  resources: { requests: { cpu: "10m", memory: "16Mi" }, limits: { cpu: "500m", memory: "64Mi" } },
  securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: ["ALL"] } },
};

export const restrictedPod = {
  automountServiceAccountToken: false,
  enableServiceLinks: false,
  securityContext: {
    runAsNonRoot: true,
    runAsUser: podLayout.user,
    runAsGroup: podLayout.group,
    seccompProfile: { type: "RuntimeDefault" },
  },
};

/** Builds a Job, because Kubernetes ends and deletes a Job by itself if `verify` is killed. */
function buildJob(
  { runName, settings }: Pick<Context, "runName" | "settings">,
  name: string,
  { node, pod: agentPod }: Pick<Agent, "node" | "pod">,
): object {
  const labels = { ...buildLabels("verify"), [runLabel]: runName };
  const container = {
    name: "consul",
    // The node has this image already.
    image: agentPod.spec.containers[0]?.image,
    imagePullPolicy: "IfNotPresent",
    command: ["sleep", String(runLifetimeSeconds)],
    env: [
      { name: "HOST_IP", valueFrom: { fieldRef: { fieldPath: "status.hostIP" } } },
      { name: "CONSUL_HTTP_ADDR", value: `http://$(HOST_IP):${selectEndpoint(settings).port}` },
    ],
    ...restrictedContainer,
  };

  const podSpec = {
    nodeName: node,
    tolerations: [{ operator: "Exists" }],
    restartPolicy: "Never",
    terminationGracePeriodSeconds: 1,
    imagePullSecrets: agentPod.spec.imagePullSecrets,
    ...restrictedPod,
    containers: [container],
  };
  const podMetadata = {
    labels: { ...settings.cluster?.podLabels, ...labels },
    annotations: settings.cluster?.podAnnotations,
  };

  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: { name, labels },
    spec: {
      backoffLimit: 0,
      activeDeadlineSeconds: runLifetimeSeconds,
      // Long enough to read why a pod failed.
      ttlSecondsAfterFinished: startTimeoutSeconds + 30,
      template: { metadata: podMetadata, spec: podSpec },
    },
  };
}

/** Starts a pod on the node of each agent. @returns no pods unless all of them run */
export async function startPods(
  context: Context,
  agents: readonly Agent[],
): Promise<{ check: HopCheck; pods: TestPod[] }> {
  const { api, namespace, runName, timeoutSeconds } = context;
  const jobs = agents.map((agent, index) => ({ agent, name: `${runName}-${index + 1}` }));

  try {
    for (const { name, agent } of jobs) {
      await api("POST", `/apis/batch/v1/namespaces/${namespace}/jobs`, buildJob(context, name, agent));
    }
  } catch (error) {
    const isRejectedByPolicy =
      error instanceof ApiError && error.status !== 401 && !error.message.includes("cannot create");
    if (!isRejectedByPolicy) throw error;
    return { check: describeRejection(namespace, error.message), pods: [] };
  }

  const errorDeadline = Date.now() + timeoutSeconds * 1000;
  const observe = async (): Promise<JobState[]> => {
    const pods = await listPods(context, "verify", { [runLabel]: runName });
    return Promise.all(jobs.map(({ name, agent }) => observeJob(context, name, agent, pods)));
  };
  const states = await retryUntil(
    { ...context, timeoutSeconds: Math.max(timeoutSeconds, startTimeoutSeconds) },
    observe,
    (all) => all.every(({ pod }) => pod) || (Date.now() > errorDeadline && all.some(({ isError }) => isError)),
  );

  const failure = (states.find(({ isError }) => isError) ?? states.find(({ pod }) => !pod))?.failure;
  if (failure) return { check: failure, pods: [] };

  const check = pass("pods", `started on ${formatNames(agents.map(({ node }) => node))}`);
  return { check, pods: states.flatMap(({ pod }) => pod ?? []) };
}

interface JobState {
  readonly pod?: TestPod;
  /** What to report if the pod does not get any further. */
  readonly failure?: HopCheck;
  /** Whether Kubernetes has reported an error. Otherwise the pod may only be slow. */
  readonly isError?: boolean;
}

async function observeJob(context: Context, job: string, agent: Agent, pods: readonly Pod[]): Promise<JobState> {
  const { namespace } = context;
  const pod = pods.find(({ spec }) => spec.nodeName === agent.node);
  if (pod === undefined) {
    const reason = await findWarning(context, job);
    const failure = describeRejection(namespace, reason ?? "the Job controller has not created it");
    return { failure, isError: reason !== undefined };
  }

  const { name } = pod.metadata;
  if (isPodReady(pod) && pod.status.podIP !== undefined) return { pod: { name, address: pod.status.podIP, agent } };

  const { phase, detail } = summarizePod(pod, 0);
  if (isImagePullError(detail)) {
    const message = `${agent.node} cannot pull ${pod.spec.containers[0]?.image ?? "the image"}: ${detail}`;
    return { failure: fail("pods", message, imagePullFix), isError: true };
  }

  const reason = phase === "error" ? detail : await findWarning(context, name);
  const message = `the pod does not start on ${agent.node}: ${reason ?? "it is still pending"}`;
  const fix = `Check \`kubectl describe node ${agent.node}\` and the CNI plugin, or choose other nodes with --node`;
  return { failure: fail("pods", message, fix), isError: reason !== undefined };
}

/** Returns the latest warning event of a Job or a pod. Only events say why a pod was not created or has no network. */
async function findWarning({ api, namespace }: Context, name: string): Promise<string | undefined> {
  const query = new URLSearchParams({ fieldSelector: `involvedObject.name=${name},type=Warning` }).toString();
  const response = await api("GET", `/api/v1/namespaces/${namespace}/events?${query}`).catch(() => undefined);

  return response && (JSON.parse(response.body) as { items: { message: string }[] }).items.at(-1)?.message;
}

function describeRejection(namespace: string, reason: string): HopCheck {
  const fix = `Check the ResourceQuotas and admission policies of ${namespace}. Set labels that they require in consul:cluster.podLabels`;
  return fail("pods", `cannot create a pod: ${reason}`, fix);
}
