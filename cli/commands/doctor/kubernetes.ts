import { escapeControlCharacters } from "../../../lib/util/escape";
import { connectToApi, hasStatus, KubernetesApi } from "../../../lib/kubernetes/api";
import { ConnectOptions } from "../../../lib/kubernetes/kubeconfig";
import { TlsError } from "../../../lib/kubernetes/tls-error";
import type { RegisteredResource } from "../../offline/resource-recorder";
import { Check, fail, Finding, ok, unknown } from "../../report/finding";
import { KubernetesContext, orUnknown } from "./kubernetes-context";
import { checkCorednsImport, checkDnsAddress } from "./kubernetes-dns";
import { checkDockerHub } from "./kubernetes-docker-hub";
import { checkConsulNamespace, checkOtherNamespaces } from "./kubernetes-namespaces";
import { checkNodeAddresses, nodeAddressesCheckId } from "./kubernetes-node-addresses";
import { listPlannedObjects } from "./kubernetes-objects";
import { checkPermissions, isAllowed } from "./kubernetes-permissions";
import { checkTerway } from "./kubernetes-terway";
import { checkInjectionApi, checkPreStopSleep } from "./kubernetes-version";
import { checkHostPorts, checkMonitoringCrds, checkPriorityClasses, checkStorageClass } from "./kubernetes-workloads";
import { checkAdmission, checkPodSecurity } from "./pods/admission";
import { checkScheduling } from "./pods/scheduling";

/** A check returns nothing if it does not apply to the stack. */
const checks: readonly [id: string, subject: string, run: (context: KubernetesContext) => Promise<Finding[]>][] = [
  ["kubernetes-permissions", "the permissions", checkPermissions],
  ["consul-namespace", "the namespace", checkConsulNamespace],
  ["pod-security", "Pod Security admission", checkPodSecurity],
  ["pod-admission", "the admission of the pods", checkAdmission],
  ["pod-scheduling", "the nodes for the pods", checkScheduling],
  ["host-ports", "the host ports", checkHostPorts],
  [nodeAddressesCheckId, "the nodes' addresses", checkNodeAddresses],
  ["app-namespaces", "the other namespaces", checkOtherNamespaces],
  ["priority-class", "the PriorityClass", checkPriorityClasses],
  ["storage-class", "the StorageClass", checkStorageClass],
  ["monitoring-crds", "the CRDs", checkMonitoringCrds],
  ["coredns-import", "the CoreDNS configuration", checkCorednsImport],
  ["dns-address", "the address of the DNS Service", checkDnsAddress],
  ["terway", "the network plugin", checkTerway],
  ["docker-hub", "the pulls from Docker Hub", checkDockerHub],
  ["prestop-sleep", "the Kubernetes version", checkPreStopSleep],
  ["injection", "the API for admission policies", checkInjectionApi],
];

export const connectionCheckId = "kubernetes-api";

export const kubernetesCheckIds: readonly string[] = [connectionCheckId, ...checks.map(([id]) => id)];

interface CheckedStack extends Omit<KubernetesContext, "api" | "cluster" | "objects"> {
  readonly resources: readonly RegisteredResource[];
}

/** Checks that a cluster can take the objects that `pulumi up` would create. Changes nothing. */
export async function checkKubernetes(
  { resources, ...stack }: CheckedStack,
  access: ConnectOptions,
  signal?: AbortSignal,
): Promise<Check[]> {
  const { cluster } = stack.settings;
  if (cluster === undefined) return [];

  let api: KubernetesApi;
  try {
    api = await connect(access, signal);
  } catch (error) {
    signal?.throwIfAborted();
    return describeNoConnection(error as Error);
  }

  const context = { ...stack, api, cluster, objects: listPlannedObjects(resources) };
  const results = await Promise.all(
    checks.map(async ([id, subject, run]) => {
      const findings = await orUnknown(subject, () => run(context));
      return findings.map((finding) => toCheck(id, finding));
    }),
  );

  signal?.throwIfAborted();
  return [toCheck(connectionCheckId, ok("the API server accepts the credentials")), ...results.flat()];
}

async function connect(access: ConnectOptions, signal: AbortSignal | undefined): Promise<KubernetesApi> {
  const send = await connectToApi(access);
  const api: KubernetesApi = async (...request) => {
    signal?.throwIfAborted();
    return send(...request);
  };

  // Every authenticated user may send a review. /version would answer an anonymous request too.
  await isAllowed(api, { verb: "get", group: "", resource: "pods" });
  return api;
}

function describeConnectionError(error: Error): Finding {
  const { message } = error;
  if (hasStatus(error, 401, 403)) {
    return fail(`the API server rejects the credentials: ${message}`, "Renew the kubeconfig, and check consul:cluster");
  }
  if (error instanceof TlsError) {
    return fail(
      message,
      "Check the kubeconfig's CA and server, and this machine's clock. If a proxy inspects TLS, add the server to NO_PROXY",
    );
  }
  return fail(
    `cannot reach the API server: ${message}`,
    "Check consul:cluster. For a private endpoint, run this from a network that reaches the cluster's VPC",
  );
}

function describeNoConnection(error: Error): Check[] {
  return [
    toCheck(connectionCheckId, describeConnectionError(error)),
    ...checks.map(([id, subject]) => toCheck(id, unknown(`cannot check ${subject}`, `Fix ${connectionCheckId} first`))),
  ];
}

/** Messages quote the API server, and must stay on one line. */
export function toCheck(id: string, finding: Finding): Check {
  return { id, ...finding, message: escapeControlCharacters(finding.message, "") };
}
