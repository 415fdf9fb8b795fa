import { deepEqual, equal, match, ok } from "assert/strict";
import { writeFileSync } from "fs";
import { dirname, join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { useCleanups } from "../support/runner/cleanup";
import { findRealProvider } from "../support/engine/kubernetes-plugins";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { appendToPath } from "../support/engine/pulumi-cli";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { buildZonalVolumes } from "../support/system/kube-objects";
import { findToolOrSkip } from "../support/runner/tools";

// Deploys the dev stack to a real API server with its controllers. kwok simulates the kubelets, so no container runs:
// these tests cover what `up` does to the cluster and to the Pulumi state.

describe("the dev stack on Kubernetes", function () {
  this.timeout(900_000);
  let project: Project;
  let kube: Kube;
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    const kubernetes = await findRealProvider();
    appendToPath(dirname(await findToolOrSkip(this, "kubectl")));
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    await kube.apply(buildZonalVolumes("alicloud-disk-topology-alltype", "20Gi", 2));
    project = new Project("dev", { KUBECONFIG: kube.kubeconfigFile }, { realPlugins: { kubernetes } });
    defer(() => project.remove());
    // Simulated pods cannot run commands.
    project.useFakeServers("kwok-pods");
    project.editConfig((config) => {
      delete config["consul:backups"];
      config["consul:cluster"] = { context: "test" };
      config["consul:agents"] = { updatePace: { minReadySeconds: 0, maxUnavailable: 4 } };
    });
    await project.expectSuccess(formatStackInit("dev"));
  });

  const listObjects = async (kind: string, name: string) => {
    const output = await project.expectSuccess(`kubectl -n consul get ${kind} -o name`);
    return output.split("\n").filter((line) => line.includes(`/${name}`));
  };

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

  it("rolls back after a partly failed `up` without leaving duplicate objects", async () => {
    await project.expectSuccess("pulumi config set -s dev consul:telemetryRetention 600s");
    await withUpdatesDenied("daemonsets", async () => {
      const { status, text } = await project.run(project.up);
      equal(status, 1, text);
      match(text, /not today/);
    });
    equal((await listObjects("configmap", "consul-agent-config-")).length, 2);

    await project.expectSuccess("pulumi config rm -s dev consul:telemetryRetention");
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

    const kills = 8;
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
