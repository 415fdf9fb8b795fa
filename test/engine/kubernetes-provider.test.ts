import { deepEqual, equal, rejects } from "assert/strict";
import { copyFileSync } from "fs";
import { dirname, join } from "path";
import { connectToApi } from "../../lib/kubernetes/api";
import { renderKubeconfig } from "../support/alicloud/ack-identities";
import { useCleanups } from "../support/runner/cleanup";
import { Kubectl } from "../support/e2e/kubectl";
import { TestCluster, testClusterChanges } from "../support/engine/cluster-changes";
import { findRealProvider, installKubectlProvider } from "../support/engine/kubernetes-plugins";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { previewOperations } from "../support/engine/steps";
import { Kube, startControlPlane } from "../support/system/kube";
import { describeWeekly } from "../support/runner/scope";
import { findToolOrSkip } from "../support/runner/tools";

describe("Pulumi's Kubernetes provider, on a real API server", function () {
  this.timeout(900_000);
  let kube: Kube;
  let kubectl: Kubectl;
  let realProvider: string;
  let endpoints: TestCluster["endpoints"];
  const defer = useCleanups();
  const tokens = new Map<string, string>();

  const run = (command: string): Promise<string> => kubectl.run(command.split(" "));

  before(async function () {
    this.timeout("60m"); // a fresh host builds the provider first
    await requirePulumi(this);
    await findToolOrSkip(this, "kube-apiserver");
    realProvider = await findRealProvider();
    kube = await startControlPlane();
    defer(() => kube.stop());
    kubectl = new Kubectl(await findToolOrSkip(this, "kubectl"), kube.kubeconfigFile);

    await run("create clusterrolebinding team --clusterrole=cluster-admin --group=system:serviceaccounts:default");

    const { server = "", caData } = kube.kubeconfig.getCurrentCluster() ?? {};
    const ca = { "certificate-authority-data": caData };
    endpoints = { public: { ...ca, server }, private: { ...ca, server: server.replace("127.0.0.1", "localhost") } };
  });

  async function createToken(name: string): Promise<string> {
    await kubectl.apply({ apiVersion: "v1", kind: "ServiceAccount", metadata: { name } });
    const token = (await run(`create token ${name}`)).trim();
    tokens.set(name, token);
    return token;
  }

  async function revokeToken(name: string): Promise<void> {
    await run(`delete serviceaccount ${name}`);
    const api = await connectToApi({
      kubeconfig: renderKubeconfig(name, endpoints.public, { token: tokens.get(name) }),
    });
    await kube.waitFor("the token is rejected", () => rejects(api("GET", "/api"), { status: 401 }));
  }

  async function assertAgents(exist: boolean): Promise<void> {
    equal(await run("get namespace consul -o jsonpath={.status.phase}"), "Active");
    equal((await run("get daemonsets -n consul -o name")).includes("consul-agent"), exist);
  }

  // cluster-changes.test.ts runs the same tests with the fake provider, which the last test compares with this one.
  describeWeekly("changing how a stack reaches its cluster", () => {
    testClusterChanges(() => ({
      realPlugins: { kubernetes: realProvider },
      endpoints,
      createToken,
      revokeToken,
      assertAgents,
    }));
  });

  /** Takes contract-program.ts through an update, a refresh and a destroy. */
  async function observe(namespace: string, kubernetes: string) {
    const user = { token: await createToken(namespace) };
    const env = {
      NAMESPACE: namespace,
      REVISION: "2",
      FIRST_KUBECONFIG: renderKubeconfig("test", endpoints.public, user),
      SECOND_KUBECONFIG: renderKubeconfig("test", endpoints.private, user),
    };
    const project = new Project("contract", env, { realPlugins: { kubernetes } });
    copyFileSync(join(__dirname, "../support/engine/contract-program.ts"), join(project.workDir, "index.ts"));

    const listObjects = async (): Promise<string> =>
      (await run(`get configmaps,secrets,daemonsets -n ${namespace} -o name`)).replace(/-[0-9a-f]{8}$/gm, "");

    try {
      await project.expectSuccess(`${formatStackInit("contract")} && REVISION=1 ${project.up}`);
      project.envVars.CLUSTER_IP = await run(`get service pinned -n ${namespace} -o jsonpath={.spec.clusterIP}`);
      const plan = await previewOperations(project);
      await project.expectSuccess(project.up);
      const afterUpdate = await listObjects();

      await run(`delete configmap unchanged -n ${namespace}`);
      const repair = await previewOperations(project, "--refresh");

      await project.expectSuccess(project.destroy);
      return { plan, afterUpdate, repair, afterDestroy: await listObjects() };
    } finally {
      project.remove();
    }
  }

  it("plans and applies the same changes as the fake provider", async () => {
    const real = await observe("real", realProvider);
    const fake = await observe("fake", installKubectlProvider(dirname(kube.kubeconfigFile), kubectl));

    deepEqual(fake, real);
    deepEqual(real.plan["empty-context"], ["update"]);
    deepEqual(real.plan.moved, ["update"]);
    equal(real.plan.dependent?.[0], "delete-replaced");
    equal(real.afterDestroy, "configmap/kube-root-ca.crt\n");
  });
});
