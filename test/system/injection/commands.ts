// What `verify`, `status` and `rotate app-token` make of labelled pods.
import type { V1Pod } from "@kubernetes/client-node";
import { deepEqual, equal, match, rejects } from "assert/strict";
import { checkInjection } from "../../../cli/commands/verify/injection";
import type { Deployment } from "../../../cli/deployment/deployment";
import { checkStacks } from "../../../cli/health/add-ons/add-ons";
import { queryPolicies } from "../../../cli/health/add-ons/injection";
import { appLabel } from "../../../lib/apps/injection";
import { connectToApi, KubernetesApi } from "../../../lib/kubernetes/api";
import { describeBlockers } from "../../../lib/kubernetes/workload-restart";
import { planSecretRestarts, restartSecretUsers } from "../../../lib/kubernetes/secret-users";
import { parseSettings } from "../../../settings";
import { applyInjection } from "../../support/system/injection";
import type { Kube } from "../../support/system/kube";
import type { Manifest } from "../../support/system/kube-objects";

const namespace = "store";
const app = { name: "cart", namespace, services: ["cart"], drainSeconds: 10 };
const strictApp = { ...app, name: "ledger", namespace: "strict" };
const secret = { namespace, name: "cart-consul-token" };
const labels = { [appLabel]: app.name };
const template = { metadata: { labels }, spec: { containers: [{ name: "app", image: "example:1" }] } };

/** Those of a stack that has only agents. */
function buildSettings(apps = [app, strictApp], injection: object = { enabled: true, apiVersion: "v1beta1" }) {
  const agents = { platform: "kubernetes", cache: { enabled: false }, controller: { enabled: true }, injection };
  return parseSettings({
    environment: "dev",
    version: "2.1.1",
    springDiscovery: "none",
    serversStack: "organization/consul/servers",
    cluster: { context: "test" },
    agents,
    apps,
  });
}

function build(apiVersion: string, kind: string, name: string, fields: object = {}): Manifest {
  return { apiVersion, kind, metadata: { name, namespace }, ...fields };
}

/** Replaces the cluster's policies. */
export function describeCommands(getKube: () => Kube): void {
  describe("in the commands", () => {
    let kube: Kube;
    let api: KubernetesApi;
    let policies: Manifest[];
    /** The kubeconfig of an identity that may only list pods. */
    let viewer: string;

    async function verify(client = api, settings = buildSettings()): Promise<string> {
      const run = { runName: "consul-verify-1", timeoutSeconds: 0, signal: new AbortController().signal };
      const checks = await checkInjection({ ...run, api: client, namespace: "consul", settings });
      return checks.map(({ status, message }) => `${status}: ${message}`).join("\n");
    }

    const expectVerify = (expected: RegExp) =>
      kube.waitFor("the change is in effect", async () => match(await verify(), expected));

    const getStatus = (kubeconfig = kube.kubeconfigFile, settings = buildSettings()) => {
      const kubernetes: Deployment["kubernetes"] = () => Promise.resolve({ kubeconfig, namespace: "consul" });
      const stacks = [{ name: "prod", settings, kubernetes } as Deployment];
      return checkStacks(Promise.resolve({ stacks, toDo: [] }), "the admission policies", queryPolicies);
    };

    async function listPods(): Promise<V1Pod[]> {
      return (JSON.parse((await api("GET", `/api/v1/namespaces/${namespace}/pods`)).body) as { items: V1Pod[] }).items;
    }

    before(async () => {
      kube = getKube();
      api = await connectToApi({ kubeconfig: kube.kubeconfigFile });

      const rbac = "rbac.authorization.k8s.io/v1";
      const restricted = { "pod-security.kubernetes.io/enforce": "restricted" };
      await kube.apply([
        build("v1", "Namespace", namespace),
        build("v1", "Namespace", "strict", { metadata: { name: "strict", labels: restricted } }),
        build("v1", "ServiceAccount", "viewer"),
        build(rbac, "Role", "viewer", { rules: [{ apiGroups: [""], resources: ["pods"], verbs: ["list"] }] }),
        build(rbac, "RoleBinding", "viewer", {
          roleRef: { kind: "Role", name: "viewer" },
          subjects: [{ kind: "ServiceAccount", name: "viewer" }],
        }),
      ]);
      policies = await applyInjection(kube, [app, strictApp]);

      const { body } = await api("POST", `/api/v1/namespaces/${namespace}/serviceaccounts/viewer/token`, { spec: {} });
      const { token } = (JSON.parse(body) as { status: { token: string } }).status;
      const users = kube.kubeconfig.users.map(({ name }) => ({ name, user: { token } }));
      viewer = JSON.stringify({ ...(JSON.parse(kube.kubeconfig.exportConfig()) as object), users });
    });

    it("passes verify and status, also at the restricted level, and creates no pod", async () => {
      await expectVerify(/^ok: the label connects cart, ledger, and an unknown name is denied$/);

      deepEqual(await listPods(), []);
      deepEqual(await getStatus(), { problems: [], toDo: [] });
    });

    it("fails status with a version of the API that the cluster lacks, until the one that it names is set", async () => {
      const withVersion = (apiVersion?: string) =>
        getStatus(undefined, buildSettings(undefined, { enabled: true, apiVersion }));

      const { problems } = await withVersion("v1");
      const [, advised] = /Set consul:agents.injection.apiVersion to (\w+)$/.exec(problems.join()) ?? [];

      equal(problems.length, 1);
      deepEqual(await withVersion(advised), { problems: [], toDo: [] });
    });

    it("fails verify if the policy is older than the settings", async () => {
      const settings = buildSettings([
        { ...app, drainSeconds: 20 },
        { ...app, name: "new" },
      ]);

      match(await verify(api, settings), /^fail: .* cart \(.*: preStop sleep\)\nfail: the policy denies .* of new /);
    });

    it("is not judged by a user without permission", async () => {
      match(await verify(await connectToApi({ kubeconfig: viewer })), /^warn: .* store, strict .*cannot create.*$/);

      const { problems, toDo } = await getStatus(viewer);
      deepEqual(problems, []);
      match(toDo.join(), /^cannot check the admission policies: .*forbidden/);
    });

    it("restarts a labelled Deployment, and first names a pod that nothing would replace", async () => {
      // Without a node, no pod becomes ready, and a rolling update would stall.
      const spec = { selector: { matchLabels: labels }, strategy: { type: "Recreate" }, template };
      await kube.apply([
        build("apps/v1", "Deployment", "cart", { spec }),
        build("v1", "Pod", "bare", { ...template, metadata: { name: "bare", namespace, labels } }),
      ]);
      await kube.waitFor("both pods exist", async () => equal((await listPods()).length, 2));
      await kube.apply([build("v1", "Secret", secret.name, { stringData: { token: "new" } })]);

      const denied = describeBlockers(await planSecretRestarts(await connectToApi({ kubeconfig: viewer }), secret));
      match(denied.join(), /^cannot restart deployments\/cart: .*cannot patch/);

      const lines: string[] = [];
      const interrupt = new AbortController();
      const record = (line: string, isTransient: boolean): void => {
        lines.push(line);
        if (isTransient) interrupt.abort();
      };
      await rejects(restartSecretUsers(api, secret, record, interrupt.signal), /abort/);

      deepEqual(lines, [
        "warning: cannot restart pods/bare: nothing would replace it. Recreate it",
        "pods with the old token: 1",
      ]);
    });

    it("is not blamed for a quota or for another policy", async () => {
      const name = "consul-apps.consul-other";
      const group = "admissionregistration.k8s.io/v1";
      const resourceRules = [{ apiGroups: [""], apiVersions: ["v1"], operations: ["CREATE"], resources: ["pods"] }];
      const validations = [{ expression: "request.namespace != 'strict'" }];
      const binding = build(group, "ValidatingAdmissionPolicyBinding", name, {
        spec: { policyName: name, validationActions: ["Deny"] },
      });
      await kube.apply([
        build("v1", "ResourceQuota", "full", { spec: { hard: { pods: "0" } } }),
        build(group, "ValidatingAdmissionPolicy", name, { spec: { matchConstraints: { resourceRules }, validations } }),
        binding,
      ]);

      await expectVerify(/^warn: the label was not tested in store, strict \(.*exceeded quota.*$/);
      await kube.objects.delete(binding);
    });

    it("fails verify and status from when someone deletes its bindings until they are restored", async () => {
      for (const binding of policies.filter(({ kind }) => kind.endsWith("Binding"))) await kube.objects.delete(binding);

      await expectVerify(/fail: .* ledger \(.*environment, token, readiness gate.*\nfail: .* admitted in strict$/);
      match(
        (await getStatus()).problems.join(),
        /lacks its MutatingAdmissionPolicyBinding, ValidatingAdmissionPolicyBinding, so/,
      );

      await kube.apply(policies);
      deepEqual(await getStatus(), { problems: [], toDo: [] });
    });
  });
}
