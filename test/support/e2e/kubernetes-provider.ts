import { setTimeout as sleep } from "timers/promises";
import { unwrapSecrets } from "../../../cli/offline/secret-values";
import { ProviderConfig, selectKubeconfig } from "../engine/kubernetes-config";
import { deletesWithoutWaiting, isPatch } from "../engine/kubernetes-objects";
import { FakeKubernetesProvider } from "../engine/provider";
import { getType, Provider } from "../engine/provider-service";
import { Kubectl } from "./kubectl";

// Replaces Pulumi's Kubernetes provider if that is not installed. It applies the program's manifests to a real cluster
// with server-side apply, and waits for workloads unless they have the skipAwait or waitFor annotation.

interface KubeObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly status?: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] };
}

/** A resource's outputs: the live object, and the inputs that it was applied from. */
type State = KubeObject & { readonly __inputs: KubeObject };

async function apply(kubectl: Kubectl, config: ProviderConfig, urn: string, news: unknown): Promise<State> {
  const inputs = unwrapSecrets(news) as KubeObject;
  const manager = `--field-manager=${isPatch(getType(urn)) ? "pulumi-patch" : "pulumi"}`;
  const forces =
    config.enablePatchForce === "true" || inputs.metadata.annotations?.["pulumi.com/patchForce"] === "true";
  const args = ["apply", "--server-side", manager, `--force-conflicts=${forces}`, "--filename=-"];

  const live = await kubectl.json<KubeObject>(args, JSON.stringify(inputs));
  const { "pulumi.com/skipAwait": skipAwait, "pulumi.com/waitFor": waitFor } = inputs.metadata.annotations ?? {};
  if (skipAwait !== "true" && waitFor !== "jsonpath={.metadata.uid}") await waitUntilReady(kubectl, live);
  return { ...live, __inputs: inputs };
}

async function exists(kubectl: Kubectl, object: KubeObject): Promise<boolean> {
  const args = ["get", "--ignore-not-found", "--output=name", "--filename=-"];
  return (await kubectl.run(args, JSON.stringify(object))).trim() !== "";
}

async function waitUntilReady(
  kubectl: Kubectl,
  { kind, metadata: { name, namespace = "" } }: KubeObject,
): Promise<void> {
  if (["DaemonSet", "Deployment", "StatefulSet"].includes(kind)) {
    await kubectl.waitForRollout(namespace, `${kind.toLowerCase()}/${name}`);
  }

  while (kind === "Job") {
    const { status } = await kubectl.json<KubeObject>(["get", "job", "-n", namespace, name]);
    const conditions = status?.conditions?.filter(({ status }) => status === "True").map(({ type }) => type) ?? [];
    if (conditions.includes("Complete")) return;
    if (conditions.includes("Failed")) throw new Error(await kubectl.run(["logs", "-n", namespace, `job/${name}`]));
    await sleep(1000);
  }
}

/** @param env the plugin's environment, with the paths KUBECTL and KUBECONFIG */
export function createKubectlProvider(env: NodeJS.ProcessEnv): Provider {
  const { KUBECTL: binary = "", KUBECONFIG: kubeconfig = "" } = env;
  let kubectl = new Kubectl(binary, kubeconfig);
  const fake = new FakeKubernetesProvider(env);
  let config: ProviderConfig = {};

  return {
    name: fake.name,
    version: fake.version,
    env: fake.env,
    configure(newConfig) {
      config = newConfig;
      kubectl = new Kubectl(binary, selectKubeconfig(kubeconfig, config));
      fake.configure(config);
    },
    invoke: (token) => fake.invoke(token),
    check: (...args) => fake.check(...args),
    diff: (id, urn, olds, news) => fake.diff(id, urn, olds, news),

    async create(urn, news) {
      // The real provider sends a POST, which fails if the name is taken, also by an object that is being deleted.
      if (config.upsertExistingObjects !== "true" && !isPatch(getType(urn))) {
        await kubectl.run(["create", "--dry-run=server", "--filename=-"], JSON.stringify(unwrapSecrets(news)));
      }

      const outs = await apply(kubectl, config, urn, news);
      return { id: [outs.metadata.namespace, outs.metadata.name].filter(Boolean).join("/"), outs };
    },

    /** Detects only that an object was deleted. */
    async read(id, _urn, props: unknown) {
      const { __inputs: inputs } = unwrapSecrets(props) as Partial<State>;
      if (inputs === undefined) return { id, props };

      return (await exists(kubectl, inputs)) ? { id, props } : { id: "", props: {} };
    },

    update: async (_id, urn, _olds, news) => ({ outs: await apply(kubectl, config, urn, news) }),

    async delete(_id, urn, state) {
      const { apiVersion, kind, metadata } = (unwrapSecrets(state) as State).__inputs;
      const identity = { apiVersion, kind, metadata: { name: metadata.name, namespace: metadata.namespace } };

      // Applying no fields releases the ones that the patch owned.
      if (isPatch(getType(urn))) {
        await apply(kubectl, config, urn, identity);
        return;
      }

      const waits = !deletesWithoutWaiting(getType(urn), { metadata });
      const options = ["--ignore-not-found", "--cascade=foreground", `--wait=${waits}`, "--timeout=10m"];
      await kubectl.run(["delete", ...options, "--filename=-"], JSON.stringify(identity));
    },
  };
}
