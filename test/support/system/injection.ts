import { ok } from "assert/strict";
import { admissionGroup, appLabel, getPolicyName, InjectedApp } from "../../../lib/apps/injection";
import { buildInjectionPolicies } from "../../../lib/apps/injection-policy";
import { connectToApi, hasStatus } from "../../../lib/kubernetes/api";
import type { Kube } from "./kube";
import type { Manifest } from "./kube-objects";

export function buildInjectionObjects(apps: readonly InjectedApp[]): Manifest[] {
  const { mutating, validating } = buildInjectionPolicies(apps);
  const policyName = getPolicyName("consul");
  const build = (version: string, kind: string, spec: object) => ({
    apiVersion: `${admissionGroup}/${version}`,
    kind,
    metadata: { name: policyName },
    spec,
  });
  return [
    build("v1beta1", "MutatingAdmissionPolicy", mutating),
    build("v1beta1", "MutatingAdmissionPolicyBinding", { policyName }),
    build("v1", "ValidatingAdmissionPolicy", validating),
    build("v1", "ValidatingAdmissionPolicyBinding", { policyName, validationActions: ["Deny"] }),
  ];
}

/**
 * Applies the admission policies, and waits until they are in effect for the first application, whose namespace must exist.
 * @returns the objects
 */
export async function applyInjection(kube: Kube, apps: readonly [InjectedApp, ...InjectedApp[]]): Promise<Manifest[]> {
  const objects = buildInjectionObjects(apps);
  await kube.apply(objects);

  const api = await connectToApi({ kubeconfig: kube.kubeconfigFile });
  const [{ name, namespace }] = apps;
  const tryLabel = (value: string) =>
    api("POST", `/api/v1/namespaces/${namespace}/pods?dryRun=All`, {
      metadata: { name: "dry-run", labels: { [appLabel]: value } },
      spec: { containers: [{ name: "app", image: "example:1" }] },
    });
  await kube.waitFor("the policies are in effect", async () => {
    ok((await tryLabel(name)).body.includes(`${name}-consul-token`));
    ok(hasStatus(await tryLabel("consul-unknown").catch((error: unknown) => error), 422));
  });
  return objects;
}
