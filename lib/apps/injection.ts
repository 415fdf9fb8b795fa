// The labels with which a pod asks to be connected to Consul. See docs/operations/applications.md#the-label.
import type { KubernetesApi } from "../kubernetes/api";
import { findObject } from "../kubernetes/read";
import { formatDocsPath } from "../util/hints";

export const appLabel = "consul-alicloud/app";
export const containerLabel = "consul-alicloud/container";
export const roleLabel = "consul-alicloud/role";

/** The role of a pod that registers nothing. It is not a flag, because Helm would turn `false` into a boolean. */
export const workerRole = "worker";

/** On a pod whose readiness gate comes from the policy, and not from its workload. */
export const injectedGateAnnotation = "consul-alicloud/injected-gate";

export const admissionGroup = "admissionregistration.k8s.io";

export const injectionApiVersions = ["v1", "v1beta1"] as const;

type InjectionApiVersion = (typeof injectionApiVersions)[number];

export interface InjectedApp {
  readonly name: string;
  readonly namespace: string;
  /** Undefined if its pods get neither the readiness gate nor the `preStop` sleep. */
  readonly drainSeconds: number | undefined;
}

/** The client library's V1Pod fits this too. */
interface PodRole {
  readonly metadata?: { readonly labels?: Readonly<Record<string, string>> };
  readonly spec?: { readonly restartPolicy?: string };
}

/** As a Job's pod does. */
export function runsToCompletion({ spec }: PodRole): boolean {
  return (spec?.restartPolicy ?? "Always") !== "Always";
}

/** Whether it is not expected to register, by the policy's rule. */
export function isWorker(pod: PodRole): boolean {
  return pod.metadata?.labels?.[roleLabel] === workerRole || runsToCompletion(pod);
}

/** The name of both policies and their bindings. It is cluster-wide, and another stack may use another namespace. */
export function getPolicyName(consulNamespace: string): string {
  return `consul-apps.${consulNamespace}`;
}

/** @returns why the cluster cannot run the policy, with the fix. Undefined if it can. */
export async function findInjectionApiProblem(
  api: KubernetesApi,
  apiVersion: InjectionApiVersion,
): Promise<string | undefined> {
  if (await servesPolicies(api, apiVersion)) return undefined;

  const problem = `the cluster does not serve MutatingAdmissionPolicy in ${admissionGroup}/${apiVersion}`;
  const other = apiVersion === "v1" ? "v1beta1" : "v1";
  if (await servesPolicies(api, other)) return `${problem}. Set consul:agents.injection.apiVersion to ${other}`;

  const manual = formatDocsPath("operations/applications.md#connect-without-the-label");
  return `${problem}. Upgrade it to Kubernetes 1.36, or remove consul:agents.injection (${manual})`;
}

async function servesPolicies(api: KubernetesApi, version: InjectionApiVersion): Promise<boolean> {
  const group = await findObject<{ resources: { kind: string }[] }>(api, `/apis/${admissionGroup}/${version}`);
  return group?.resources.some(({ kind }) => kind === "MutatingAdmissionPolicy") ?? false;
}
