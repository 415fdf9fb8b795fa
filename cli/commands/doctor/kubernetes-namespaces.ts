import { formatDocsPath } from "../../../lib/util/hints";
import { hasStatus } from "../../../lib/kubernetes/api";
import { fail, Finding, ok, unknown } from "../../report/finding";
import { findObject, KubernetesContext, orUnknown, unique } from "./kubernetes-context";

const enforceLabel = "pod-security.kubernetes.io/enforce";

export async function checkConsulNamespace({ api, cluster, objects }: KubernetesContext): Promise<Finding[]> {
  const { namespace, createNamespace } = cluster;
  const existing = await findObject(api, `/api/v1/namespaces/${namespace}`);

  if (existing === undefined) {
    if (createNamespace) return [ok(`the stack will create the namespace ${namespace}`)];
    return [fail(`the namespace ${namespace} does not exist`, "Create it, or remove consul:cluster.createNamespace")];
  }
  if (existing.metadata.deletionTimestamp !== undefined) return [describeTerminating(namespace)];

  const isFromPulumi = existing.metadata.managedFields?.some(({ manager }) => manager?.startsWith("pulumi"));
  const isAdopted = objects.some(({ kind, isAdopted }) => kind === "Namespace" && isAdopted);
  if (!createNamespace || isFromPulumi === true || isAdopted) return [ok(`the namespace ${namespace} exists`)];

  return [
    fail(
      `the stack would create the namespace ${namespace}, but it exists and is not managed by Pulumi`,
      `Set consul:cluster.createNamespace to false (${formatDocsPath("tutorials/first-deployment.md#share-a-kubernetes-cluster")}), or choose another consul:cluster.namespace`,
    ),
  ];
}

/** The namespaces of applications, logins and monitoring, which the stack writes to but does not create. */
export async function checkOtherNamespaces({ api, cluster, objects }: KubernetesContext): Promise<Finding[]> {
  const names = unique(objects.filter(({ isPatch }) => !isPatch).map(({ namespace }) => namespace));
  const findings: Finding[] = [];

  for (const name of names.filter((candidate) => candidate !== cluster.namespace)) {
    const check = async (): Promise<Finding[]> => {
      const existing = await findObject(api, `/api/v1/namespaces/${name}`);
      if (existing === undefined) {
        return [fail(`the namespace ${name} does not exist`, `kubectl create namespace ${name}`)];
      }
      return [existing.metadata.deletionTimestamp ? describeTerminating(name) : ok(`the namespace ${name} exists`)];
    };
    findings.push(...(await orUnknown(`the namespace ${name}`, check)));
  }
  return findings;
}

function describeTerminating(namespace: string): Finding {
  return fail(`the namespace ${namespace} is being deleted`, "Wait until it is gone, and run `doctor` again");
}

/** Pods on the host network need the `privileged` level. All others meet `restricted`. */
export async function checkPodSecurity(context: KubernetesContext): Promise<Finding[]> {
  const { api, cluster, objects } = context;
  const { namespace } = cluster;
  if (!objects.some(({ podTemplate }) => podTemplate?.spec.hostNetwork)) return [];
  if (cluster.createNamespace) return [ok(`the stack labels ${namespace} to admit pods on the host network`)];

  const fix = `kubectl label --overwrite namespace ${namespace} ${enforceLabel}=privileged`;
  const existing = await findObject(api, `/api/v1/namespaces/${namespace}`);
  if (existing === undefined) {
    return [unknown(`the namespace ${namespace} does not exist`, `Create it, then: ${fix}`)];
  }

  const level = existing.metadata.labels?.[enforceLabel];
  const admitted = level === undefined ? await admitsHostNetwork(context) : level === "privileged";
  if (admitted) return [ok(`${namespace} admits pods on the host network`)];

  const source = level === undefined ? "the cluster's default level" : `the level ${level}`;
  return [fail(`Pod Security admission enforces ${source} in ${namespace}, which rejects the host network`, fix)];
}

/** The default level is in the API server's configuration, which only a dry run reveals. It stores nothing. */
async function admitsHostNetwork({ api, cluster }: KubernetesContext): Promise<boolean> {
  const resources = { requests: { cpu: "10m", memory: "32Mi" }, limits: { cpu: "10m", memory: "32Mi" } };
  const spec = { hostNetwork: true, containers: [{ name: "consul", image: "consul:dry-run", resources }] };
  const pod = { apiVersion: "v1", kind: "Pod", metadata: { generateName: "consul-doctor-" }, spec };

  try {
    await api("POST", `/api/v1/namespaces/${cluster.namespace}/pods?dryRun=All`, pod);
    return true;
  } catch (error) {
    if (hasStatus(error, 403) && error.message.includes("violates PodSecurity")) return false;
    throw error;
  }
}
