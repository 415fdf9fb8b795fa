import { deepEqual, equal, match, ok } from "assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { ackClusterId, createAccount } from "../support/alicloud/account";
import { startFakeAlicloud } from "../support/alicloud/server";
import { Defer, useCleanups } from "../support/runner/cleanup";
import { findRealProvider } from "../support/engine/kubernetes-plugins";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { appendToPath } from "../support/engine/pulumi-cli";
import { elementAt } from "../support/harness/health";
import { copyStackFiles } from "../support/project/project-files";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { buildZonalVolumes, monitoringCrds } from "../support/system/kube-objects";
import { isWeeklyRun } from "../support/runner/scope";
import { findToolOrSkip } from "../support/runner/tools";
import { readStoredOutput } from "../support/engine/credentials";

// Deploys stacks with Pulumi's Kubernetes provider to a real API server with its controllers. kwok simulates the
// kubelets, so no container runs: these tests cover what Pulumi does to the cluster and to its state.

// Of the suite that is running. Each suite has its own cluster, and each test continues from the one before.
let project: Project;
let kube: Kube;

/** Starts a cluster, and copies the program with its committed stack files. */
async function setUp(context: Mocha.Context, stack: string, defer: Defer): Promise<void> {
  context.timeout("60m"); // a fresh host builds the provider first
  await requirePulumi(context);
  const kubernetes = await findRealProvider();
  appendToPath(dirname(await findToolOrSkip(context, "kubectl")));
  kube = await startKubeOrSkip(context);
  defer(() => kube.stop());

  project = new Project(stack, { KUBECONFIG: kube.kubeconfigFile }, { realPlugins: { kubernetes } });
  defer(() => project.remove());
  // A project starts without the add-ons.
  copyStackFiles(project.workDir);
}

async function kubectl(args: string): Promise<string[]> {
  const output = await project.expectSuccess(`kubectl ${args}`);
  return output.split(/\s+/).filter((word) => word !== "");
}

async function listObjects(kind: string, name: string): Promise<string[]> {
  return (await kubectl(`-n consul get ${kind} -o name`)).filter((line) => line.includes(`/${name}`));
}

function listPodUids(component: string): Promise<string[]> {
  return kubectl(`-n consul get pods -l app.kubernetes.io/component=${component} -o jsonpath={..metadata.uid}`);
}

/** Defines the tests of a deployed stack. @param components those whose pods run Consul */
function testRefreshAndChange(components: readonly string[]): void {
  const expectNoChanges = (command: string) => project.expectSuccess(`${command} --expect-no-changes --diff`);
  const listConsulPods = async () => (await Promise.all(components.map(listPodUids))).flat().sort();

  it("finds no drift after the first `up`", async () => {
    await expectNoChanges("pulumi preview --refresh");
  });

  it("changes nothing in `up --refresh`, or in the preview after it", async () => {
    const pods = await listConsulPods();

    await expectNoChanges(`${project.up} --refresh`);
    await expectNoChanges("pulumi preview");

    deepEqual(await listConsulPods(), pods);
  });

  it("replaces every Consul pod for a change of its configuration", async () => {
    const before = await listConsulPods();

    await project.expectSuccess("pulumi config set consul:telemetryRetention 300s");
    await project.expectSuccess(`${project.up} --refresh`);

    await kube.waitFor("every pod is replaced", async () => {
      const after = await listConsulPods();
      const kept = after.filter((uid) => before.includes(uid));
      deepEqual({ pods: after.length, kept }, { pods: before.length, kept: [] });
    });
    for (const component of components) {
      const configMap = elementAt(await listObjects("configmap", `consul-${component}-config-`));
      match(await project.expectSuccess(`kubectl -n consul get ${configMap} -o yaml`), /retention_time": ?"300s"/);
    }
  });

  it("finds no drift after the change", async () => {
    await expectNoChanges("pulumi refresh --yes --skip-preview");
    await expectNoChanges("pulumi preview");
  });

  it("stores no secret in plain text after a refresh", async () => {
    const state = await project.expectSuccess("pulumi stack export");
    const encoded = await kubectl("get secrets --all-namespaces -o jsonpath={.items[*].data.*}");
    const token = await readStoredOutput((args) => project.expectSuccess(`pulumi ${args}`), "managementToken");

    ok(encoded.length > 0);
    // A service account's Secret also has the name of its namespace.
    deepEqual(
      [token, ...encoded].filter((secret) => secret !== btoa("consul") && state.includes(secret)),
      [],
    );
  });
}

/** Writes a Pulumi project in which a team declares the namespace and the Deployment of its name. */
function writeApplication(name: string, kind: "Namespace" | "NamespacePatch", withDeployment = true): void {
  const namespace = `require("../lib/typescript-loader");
const { ${kind} } = require("@pulumi/kubernetes/core/v1");
const labels = { team: "${name}" };
const namespace = new ${kind}("${name}", { metadata: { name: "${name}", labels } });
`;
  const deployment = `const { Deployment } = require("@pulumi/kubernetes/apps/v1");
const { StackReference } = require("@pulumi/pulumi");
const { appAccess, consulOutputs } = require("../stacks/outputs");
const consul = consulOutputs(new StackReference("organization/consul/prod-agents"));
const containers = [{ name: "app", image: "example:1", env: appAccess(consul, "${name}").environment }];
new Deployment("${name}", {
  metadata: { namespace: namespace.metadata.name },
  spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: { containers } } },
});
`;
  const directory = join(project.workDir, name);
  const runtime = "{ name: nodejs, options: { typescript: false } }";

  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, "Pulumi.yaml"), `name: ${name}\nruntime: ${runtime}\nmain: index.js\n`);
  writeFileSync(join(directory, "index.js"), namespace + (withDeployment ? deployment : ""));
}

describe("the agents' stack on Kubernetes", function () {
  this.timeout(900_000);
  const defer = useCleanups();
  const corednsConfig = "-n kube-system get configmap coredns-custom -o jsonpath={.data}";

  before(async function () {
    await setUp(this, "prod-agents", defer);
    await kube.apply(monitoringCrds);
    for (const namespace of ["shop", "web", "monitoring"]) await kubectl(`create namespace ${namespace}`);
    await kubectl("-n kube-system create configmap coredns-custom --from-literal=other.server=theirs");

    const account = createAccount("cn-shanghai");
    elementAt(account.clusters).kubeconfig = readFileSync(kube.kubeconfigFile, "utf8");
    const alicloud = await startFakeAlicloud(account);
    defer(() => alicloud.stop());
    Object.assign(project.envVars, alicloud.env, { ACK_KUBECONFIG_FILE: kube.kubeconfigFile });

    project.useFakeServers("kwok-region");
    project.editConfig((config) => {
      config["consul:cluster"] = { ackClusterId };
      config["consul:dns"] = { coredns: "patch", clusterIp: "172.21.0.53" };
      config["consul:agents"] = {
        ...(config["consul:agents"] as object),
        cache: { enabled: true },
        injection: { enabled: true, apiVersion: "v1beta1" },
        updatePace: { minReadySeconds: 0 },
      };
    });
    await project.expectSuccess(`${formatStackInit("prod-servers")} && pulumi up --yes --skip-preview`);
    await project.expectSuccess(formatStackInit("prod-agents"));
  });

  it("deploys the agents and their add-ons", async () => {
    await project.expectSuccess("pulumi up --yes");

    deepEqual(await listObjects("daemonset,deployment", "consul"), [
      "daemonset.apps/consul-agent",
      "daemonset.apps/consul-cache",
      "deployment.apps/consul-controller",
    ]);
    match((await kubectl(corednsConfig)).join(" "), /172\.21\.0\.53/);
  });

  testRefreshAndChange(["agent"]);

  it("lets an application stack that declares its own namespace deploy, by following the errors", async () => {
    const upIn = (name: string) => `pulumi -C ${name} up --yes`;
    const readUid = (name: string) => kubectl(`get namespace ${name} -o jsonpath={.metadata.uid}`);

    // `bank` has deployed its namespace already, and `pay` has not.
    writeApplication("bank", "Namespace", false);
    await project.expectSuccess(`cd bank && ${formatStackInit("prod")} && pulumi up --yes --skip-preview`);
    writeApplication("bank", "Namespace");
    writeApplication("pay", "Namespace");
    await project.expectSuccess(`cd pay && ${formatStackInit("prod")}`);

    const noToken = await project.expectFailure(upIn("pay"));
    match(noToken, /no token for application "pay".* Add it to consul:apps in that stack, and run `pulumi up` there/);
    project.editConfig((config) => {
      const teams = ["bank", "pay"].map((name) => ({ name, namespace: name, preset: "spring" }));
      config["consul:apps"] = [...(config["consul:apps"] as object[]), ...teams];
    });

    const noNamespace = await project.expectFailure(project.up);
    const [, command = ""] =
      /namespace pay in consul:apps does not exist\. Create it with `(.+?)`/.exec(noNamespace) ?? [];
    match(command, /^kubectl create namespace pay/, noNamespace);
    await project.expectSuccess(command);
    const uid = await readUid("pay");

    // From 4.29, the provider fails to create a Namespace that exists. An older one would hide the lack of this step.
    for (const text of [noToken, noNamespace]) match(text, /replace \w+ Namespace resource .*with a NamespacePatch/);
    match(noToken, /Keep a Namespace resource that is deployed/);
    writeApplication("pay", "NamespacePatch");
    await project.expectSuccess(project.up);

    for (const name of ["bank", "pay"]) {
      await project.expectSuccess(upIn(name));

      const [secret] = await kubectl(`-n ${name} get pods -o jsonpath={..secretKeyRef.name}`);
      deepEqual(await kubectl(`-n ${name} get secret ${secret} -o name`), [`secret/${name}-consul-token`]);
      deepEqual(await kubectl(`-n ${name} get deployments -o jsonpath={..readyReplicas}`), ["1"]);
      deepEqual(await kubectl(`get namespaces -l team=${name} -o name`), [`namespace/${name}`]);
    }

    // The patch does not own the namespace, so the token outlives the application's stack.
    await project.expectSuccess("pulumi -C pay destroy --yes --skip-preview");
    deepEqual(await readUid("pay"), uid);
    deepEqual(await kubectl("-n pay get secret pay-consul-token -o name"), ["secret/pay-consul-token"]);
  });

  it("removes all of its objects, and no others, when it is destroyed", async () => {
    await project.expectSuccess(`pulumi state unprotect --all --yes && ${project.destroy}`);

    const kinds = "configmaps,secrets,roles,rolebindings,clusterrolebindings,priorityclasses,mutatingadmissionpolicies";
    deepEqual(await kubectl(`get ${kinds} --all-namespaces -l app.kubernetes.io/name=consul -o name`), []);
    deepEqual(await kubectl("get namespaces consul shop --ignore-not-found -o name"), ["namespace/shop"]);
    deepEqual(await kubectl(corednsConfig), ['{"other.server":"theirs"}']);
  });
});

describe("the dev stack on Kubernetes", function () {
  this.timeout(900_000);
  const defer = useCleanups();

  before(async function () {
    await setUp(this, "dev", defer);
    await kube.apply(buildZonalVolumes("alicloud-disk-topology-alltype", "20Gi", 2));
    // Simulated pods cannot run commands.
    project.useFakeServers("kwok-pods");
    project.editConfig((config) => {
      config["consul:cluster"] = { context: "test" };
      config["consul:agents"] = {
        ...(config["consul:agents"] as object),
        updatePace: { minReadySeconds: 0, maxUnavailable: 4 },
      };
    });
    await project.expectSuccess(formatStackInit("dev"));
  });

  /** Runs `work` while an admission policy denies updates to one kind of workload. */
  async function withUpdatesDenied(resource: string, work: () => Promise<void>): Promise<void> {
    const metadata = { name: "not-today" };
    const rule = { apiGroups: ["apps"], apiVersions: ["v1"], operations: ["UPDATE"], resources: [resource] };
    const validations = [{ expression: "request.userInfo.username != 'admin'", message: "not today" }];
    const policy = {
      metadata,
      spec: { failurePolicy: "Fail", matchConstraints: { resourceRules: [rule] }, validations },
    };
    const binding = { metadata, spec: { policyName: metadata.name, validationActions: ["Deny"] } };
    const file = join(project.workDir, "policy.yaml");
    const apiVersion = "admissionregistration.k8s.io/v1";
    const items = [
      { apiVersion, kind: "ValidatingAdmissionPolicy", ...policy },
      { apiVersion, kind: "ValidatingAdmissionPolicyBinding", ...binding },
    ];

    writeFileSync(file, JSON.stringify({ apiVersion: "v1", kind: "List", items }));
    await project.expectSuccess(`kubectl apply -f ${file}`);
    await kube.waitFor("the policy takes effect", async () => {
      const { status } = await project.run(`kubectl -n consul annotate --dry-run=server ${resource} --all a=b`);
      equal(status, 1);
    });

    try {
      await work();
    } finally {
      await project.expectSuccess(`kubectl delete -f ${file}`);
    }
    await kube.waitFor("the policy is lifted", () =>
      project.expectSuccess(`kubectl -n consul annotate --dry-run=server ${resource} --all a=b`),
    );
  }

  let upDurationMs = 0;

  it("deploys to an empty cluster, and a second `up` changes nothing", async () => {
    const startedAt = Date.now();
    await project.expectSuccess(project.up);
    upDurationMs = Date.now() - startedAt;
    match(await project.expectSuccess(`${project.up} --expect-no-changes`), /\d+ unchanged/);
  });

  testRefreshAndChange(["server", "agent"]);

  it("rolls back after a partly failed `up` without leaving duplicate objects", async () => {
    await project.expectSuccess("pulumi config set -s dev consul:telemetryRetention 600s");
    await withUpdatesDenied("daemonsets", async () => {
      const { status, text } = await project.run(project.up);
      equal(status, 1, text);
      match(text, /not today/);
    });
    equal((await listObjects("configmap", "consul-agent-config-")).length, 2);

    await project.expectSuccess("pulumi config set -s dev consul:telemetryRetention 300s");
    await project.expectSuccess(project.up);

    for (const [kind, name] of [
      ["configmap", "consul-agent-config-"],
      ["configmap", "consul-server-config-"],
    ] as const) {
      equal((await listObjects(kind, name)).length, 1, name);
    }
  });

  it("recovers by following the error hints, whenever the first `up` is killed", async function () {
    // The older provider overwrites an orphaned object, so there is no error to follow.
    await findToolOrSkip(this, "pulumi-resource-kubernetes");

    const kills = isWeeklyRun ? 8 : 1;
    const deletions: string[] = [];
    for (let i = 1; i <= kills; i++) {
      await project.expectSuccess(project.destroy);
      // Orphaned objects with generated names cause no conflicts, so this test does not count them.
      await project.expectSuccess("kubectl -n consul delete job,configmap,secret -l app.kubernetes.io/name=consul");
      await project.run(project.up, sleep((upDurationMs * i) / (kills + 1)));
      await project.unlock();

      for (let attempt = 0; ; attempt++) {
        const { status, text } = await project.run(project.up);
        if (status === 0) break;
        const fixCommands = [...text.matchAll(/Delete it with `(kubectl [^`]+)`, then run/g)].map(
          ([, command = ""]) => command,
        );
        ok(fixCommands.length > 0 && attempt < 5, text);
        for (const command of new Set(fixCommands)) deletions.push(await project.expectSuccess(command));
      }

      await project.expectSuccess(`${project.up} --expect-no-changes`);
      equal((await listObjects("pod", "consul-server-")).filter((pod) => /-\d$/.test(pod)).length, 3);
    }
    console.log(`      ${kills} kills, ${deletions.length} orphaned objects deleted`);
  });

  it("retains only the volume claims when it is destroyed", async () => {
    await project.expectSuccess(project.destroy);
    deepEqual(await listObjects("statefulset,daemonset,service,serviceaccount,poddisruptionbudget", "consul"), []);
    equal((await listObjects("persistentvolumeclaim", "data-consul-server-")).length, 3);
  });
});
