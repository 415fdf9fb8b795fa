import { CoreV1Api } from "@kubernetes/client-node";
import { readFileSync, writeFileSync } from "fs";
import { Project, requirePulumi } from "../../support/engine/project";
import { formatStackInit } from "../../support/engine/vault";
import { reservePrefix } from "../../support/local/addresses";
import { useCleanups } from "../../support/runner/cleanup";
import { findToolOrSkip } from "../../support/runner/tools";
import { Kube, startControlPlane } from "../../support/system/kube";

/** ECS servers and agents. Its cluster has the namespaces `shop` and `web`. */
export interface GuardedStack {
  readonly kube: Kube;
  readonly project: Project;
  /** Writes the stack file, with these settings in place of the last ones. */
  readonly configure: (settings: object) => void;
  /** Runs `pulumi up` with these settings, which must succeed. @returns its output */
  readonly deploy: (settings: object) => Promise<string>;
  /** Sets a pod's Ready condition, as its kubelet would. */
  readonly reportReady: (pod: { namespace: string; name: string }, isReady: boolean) => Promise<void>;
  readonly whileUnreachable: (work: () => Promise<void>) => Promise<void>;
}

/** It reaches the same API server, but shares neither its URL nor its CA, so the program sees another cluster. */
export const otherContext = "other";

export const describeNamespace = (name: string) => ({ apiVersion: "v1", kind: "Namespace", metadata: { name } });

export function useGuardedStack(): GuardedStack {
  let kube: Kube;
  let project: Project;
  let stackFile: string;
  const defer = useCleanups();

  function writeKubeconfig(server = kube.kubeconfig.getCurrentCluster()?.server ?? ""): void {
    const clusters = [
      { name: "test", cluster: { server, "certificate-authority-data": kube.kubeconfig.getCurrentCluster()?.caData } },
      { name: otherContext, cluster: { server: `${server}/`, "insecure-skip-tls-verify": true } },
    ];
    const contexts = clusters.map(({ name }) => ({ name, context: { cluster: name, user: "test" } }));
    const admin = JSON.parse(readFileSync(kube.kubeconfigFile, "utf8")) as object;

    writeFileSync(project.envVars.KUBECONFIG ?? "", JSON.stringify({ ...admin, clusters, contexts }));
  }

  function configure(settings: object): void {
    const all = { environment: "staging", backups: undefined, cluster: { context: "test" }, agents: {}, ...settings };

    writeFileSync(project.stackFile, stackFile);
    project.editConfig((config) => {
      for (const [key, value] of Object.entries(all)) config[`consul:${key}`] = value;
    });
  }

  before(async function () {
    await requirePulumi(this);
    await findToolOrSkip(this, "kube-apiserver");
    kube = await startControlPlane();
    defer(() => kube.stop());
    await kube.apply(["shop", "web"].map(describeNamespace));

    project = new Project("prod-servers");
    defer(() => project.remove());
    project.useFakeServers();
    writeKubeconfig();
    await project.expectSuccess(formatStackInit("prod-servers"));
    stackFile = readFileSync(project.stackFile, "utf8");
  });

  return {
    get kube() {
      return kube;
    },
    get project() {
      return project;
    },
    configure,
    deploy(settings) {
      configure(settings);
      return project.expectSuccess(project.up);
    },
    async reportReady({ namespace, name }, isReady) {
      const core = kube.kubeconfig.makeApiClient(CoreV1Api);
      const conditions = [{ type: "Ready", status: isReady ? "True" : "False" }];
      const body = [{ op: "add", path: "/status/conditions", value: conditions }];
      await core.patchNamespacedPodStatus({ namespace, name, body });
    },
    whileUnreachable(work) {
      writeKubeconfig(`https://${reservePrefix()}.1:6443`);
      return work().finally(() => writeKubeconfig());
    },
  };
}
