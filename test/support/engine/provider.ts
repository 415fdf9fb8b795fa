import { randomBytes } from "crypto";
import { unwrapSecrets } from "../../../cli/offline/secret-values";
import type { ProviderConfig } from "./kubernetes-config";
import { getType, Provider } from "./provider-service";
import { getPluginVersion } from "./pulumi-cli";
import { readRegion } from "./region";

// A fake of Pulumi's Kubernetes provider for the engine suite. It accepts any object, and has no cluster.

const secretResource = "kubernetes:core/v1:Secret";

/** Inputs that force a replacement. */
const immutableInputs: Readonly<Record<string, readonly string[]>> = {
  "kubernetes:apps/v1:StatefulSet": ["spec.selector", "spec.serviceName", "spec.volumeClaimTemplates"],
  "kubernetes:apps/v1:DaemonSet": ["spec.selector"],
  "kubernetes:batch/v1:Job": ["spec"],
  "kubernetes:core/v1:PersistentVolumeClaim": ["spec"],
  "kubernetes:core/v1:ConfigMap": ["data"],
  [secretResource]: ["type"],
};
const identityInputs = ["metadata.name", "metadata.namespace"];

type Inputs = Readonly<Record<string, unknown>>;

const getName = (urn: string) => urn.split("::").at(-1) ?? "";

function listChangedInputs(olds: unknown, news: unknown): string[] {
  const [before, after] = [unwrapSecrets(olds) as Inputs, unwrapSecrets(news) as Inputs];
  return Object.keys(after).filter((key) => JSON.stringify(before[key]) !== JSON.stringify(after[key]));
}

/** Returns the value at a path such as `spec.selector`, as JSON. */
function getJsonAt(inputs: unknown, path: string): string | undefined {
  const value = path.split(".").reduce((all, key) => (all as Inputs | undefined)?.[key], unwrapSecrets(inputs));
  return JSON.stringify(value);
}

function listReplacingInputs(type: string, olds: unknown, news: unknown, config: ProviderConfig): string[] {
  const paths = [...(immutableInputs[type] ?? []), ...identityInputs];
  // As in the Kubernetes provider's forceNewProperties (docs/contributing/assumptions/pulumi.md).
  const isMutable = config.enableSecretMutable === "true" && getJsonAt(news, "immutable") !== "true";
  if (type === secretResource && !isMutable) paths.push("data", "stringData");

  return paths.filter((path) => getJsonAt(olds, path) !== getJsonAt(news, path));
}

export class FakeKubernetesProvider implements Provider {
  readonly name = "kubernetes";
  readonly version = getPluginVersion(this.name);
  private config: ProviderConfig = {};

  /** @param env the environment that the engine has started the plugin with */
  constructor(readonly env: NodeJS.ProcessEnv) {}

  configure(config: ProviderConfig): void {
    this.config = config;
  }

  /** Keeps secret inputs wrapped, so that the engine encrypts them in the state. A saved plan repeats the seed. */
  check(urn: string, olds: unknown, news: unknown, randomSeed: Uint8Array) {
    const inputs = news as { metadata?: { name?: string } };
    if (inputs.metadata?.name !== undefined) return Promise.resolve({ inputs });
    const { metadata } = (olds ?? {}) as typeof inputs;
    const name = metadata?.name ?? `${getName(urn)}-${Buffer.from(randomSeed).toString("hex", 0, 4)}`;
    return Promise.resolve({ inputs: { ...inputs, metadata: { ...inputs.metadata, name } } });
  }

  diff(_: string, urn: string, olds: unknown, news: unknown) {
    const replaces = listReplacingInputs(getType(urn), olds, news, this.config);
    return Promise.resolve({ changes: listChangedInputs(olds, news).length > 0, replaces, deleteBeforeReplace: false });
  }

  async create(urn: string, news: unknown) {
    const type = getType(urn);
    const inputs = unwrapSecrets(news) as Inputs;
    if (type === "kubernetes:core/v1:Namespace") {
      return { id: (inputs.metadata as { name: string }).name, outs: inputs };
    }
    if (inputs.type === "kubernetes.io/service-account-token") {
      // It loads the Pulumi SDK, which would slow the start of every provider.
      const { fakeServiceAccountData } = await import("../../../stacks/component/mock-outputs");
      return { id: getName(urn), outs: { ...inputs, data: fakeServiceAccountData("token") } };
    }

    return { id: `x-${randomBytes(6).toString("hex")}`, outs: inputs };
  }

  invoke(token: string): Promise<never> {
    return Promise.reject(new Error(`the fake provider cannot invoke ${token}`));
  }

  read(id: string, _urn: string, props: unknown) {
    const { deletedNamespaces = [] } = readRegion(this.env.REGION_FILE ?? "");
    const isDeleted = deletedNamespaces.some((name) => getJsonAt(props, "metadata.namespace") === `"${name}"`);
    return Promise.resolve(isDeleted ? { id: "", props: {} } : { id, props });
  }

  update(_id: string, _urn: string, olds: unknown, news: unknown) {
    return Promise.resolve({ outs: { ...(unwrapSecrets(olds) as Inputs), ...(unwrapSecrets(news) as Inputs) } });
  }

  delete() {
    return Promise.resolve();
  }
}
