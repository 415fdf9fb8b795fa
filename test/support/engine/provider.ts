import { randomBytes } from "crypto";
import { readFile } from "fs/promises";
import { setTimeout as sleep } from "timers/promises";
import { unwrapSecrets } from "../../../cli/offline/secret-values";
import { expandConfigTags } from "../../../lib/instance/tags";
import type { ProviderConfig } from "./kubernetes-config";
import type { Provider } from "./provider-service";
import { getPluginVersion } from "./pulumi-cli";
import { detachDisk, readRegion, updateRegion } from "./region";

// A fake of Pulumi's provider plugins for the engine suite. It accepts any Alibaba Cloud or Kubernetes resource,
// and records instances in the fake region (region.ts).

const instanceResource = "alicloud:ecs/instance:Instance";
const getClusterCredential = "alicloud:cs/getClusterCredential:getClusterCredential";
const attachmentResource = "alicloud:ecs/ecsDiskAttachment:EcsDiskAttachment";
const secretResource = "kubernetes:core/v1:Secret";

/** ID prefixes, for the resource types whose IDs are validated or asserted on. */
const idPrefixes: Readonly<Record<string, string>> = {
  [instanceResource]: "i",
  "alicloud:vpc/network:Network": "vpc",
  "alicloud:vpc/switch:Switch": "vsw",
};

/** Inputs that force a replacement; "*" means all. docs/contributing/assumptions/cloud.md lists those of instances. */
const immutableInputs: Readonly<Record<string, readonly string[]>> = {
  [instanceResource]: ["availabilityZone", "systemDiskCategory"],
  "alicloud:ecs/ecsDisk:EcsDisk": ["zoneId", "kmsKeyId"],
  "alicloud:ecs/securityGroupRule:SecurityGroupRule": ["*"],
  [attachmentResource]: ["*"],
  "alicloud:oss/bucket:Bucket": ["bucket"],
  "alicloud:oss/bucketReplication:BucketReplication": ["*"],
  "kubernetes:apps/v1:StatefulSet": ["spec.selector", "spec.serviceName", "spec.volumeClaimTemplates"],
  "kubernetes:apps/v1:DaemonSet": ["spec.selector"],
  "kubernetes:batch/v1:Job": ["spec"],
  "kubernetes:core/v1:PersistentVolumeClaim": ["spec"],
  "kubernetes:core/v1:ConfigMap": ["data"],
  [secretResource]: ["type"],
};
const identityInputs = ["metadata.name", "metadata.namespace"];
/** Inputs that the real provider stops an instance to change. */
const inputsRequiringStop = ["userData", "instanceType", "imageId", "hostName", "privateIp", "keyName"];

type Inputs = Readonly<Record<string, unknown>>;

interface InstanceInputs {
  readonly imageId: string;
  readonly instanceType: string;
  readonly instanceName: string;
  readonly privateIp: string;
  readonly userData: string;
  readonly roleName?: string;
  readonly instanceChargeType?: string;
  readonly tags: Record<string, string>;
}

const getType = (urn: string) => urn.split("::")[2]?.split("$").at(-1) ?? "";
const getName = (urn: string) => urn.split("::").at(-1) ?? "";
const isKubernetesObject = (type: string) => type.startsWith("kubernetes:");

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
  const paths = [...(immutableInputs[type] ?? []), ...(isKubernetesObject(type) ? identityInputs : [])];
  // As in the Kubernetes provider's forceNewProperties (docs/contributing/assumptions/pulumi.md).
  const isMutable = config.enableSecretMutable === "true" && getJsonAt(news, "immutable") !== "true";
  if (type === secretResource && !isMutable) paths.push("data", "stringData");

  if (paths.includes("*")) return listChangedInputs(olds, news);
  return paths.filter((path) => getJsonAt(olds, path) !== getJsonAt(news, path));
}

export class FakeProvider implements Provider {
  readonly version: string;
  private config: ProviderConfig = {};
  private readonly regionFile: string;

  /** @param env the environment that the engine has started the plugin with */
  constructor(
    readonly name: string,
    readonly env: NodeJS.ProcessEnv,
  ) {
    this.version = getPluginVersion(name);
    this.regionFile = env.REGION_FILE ?? "";
  }

  configure(config: ProviderConfig): void {
    this.config = config;
  }

  /** Keeps secret inputs wrapped, so that the engine encrypts them in the state. A saved plan repeats the seed. */
  check(urn: string, olds: unknown, news: unknown, randomSeed: Uint8Array) {
    const inputs = news as { metadata?: { name?: string } };
    if (!isKubernetesObject(getType(urn)) || inputs.metadata?.name !== undefined) return Promise.resolve({ inputs });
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

    const id = `${idPrefixes[type] ?? "x"}-${randomBytes(6).toString("hex")}`;
    if (type === instanceResource) await createInstance(this.regionFile, id, inputs as unknown as InstanceInputs);
    if (type === attachmentResource) {
      await attachDisk(this.regionFile, String(inputs.diskId), String(inputs.instanceId));
    }
    // A provider that is bridged from Terraform repeats the ID in the outputs.
    const outs = isKubernetesObject(type) ? inputs : { ...inputs, id };
    return {
      id,
      outs: { ...outs, ...readComputedOutputs(this.regionFile, id), arn: `acs:ram::1234567890123456:role/${id}` },
    };
  }

  async invoke(token: string) {
    const file = this.env.ACK_KUBECONFIG_FILE;
    if (token !== getClusterCredential || file === undefined) {
      throw new Error(`the fake provider cannot invoke ${token}`);
    }
    return { outputs: { kubeConfig: await readFile(file, "utf8") } };
  }

  read(id: string, urn: string, props: unknown) {
    const { instances, deletedDisks = [], deletedNamespaces = [] } = readRegion(this.regionFile);
    const hasLostNamespace = deletedNamespaces.some((name) => getJsonAt(props, "metadata.namespace") === `"${name}"`);
    const isDeleted = getType(urn) === instanceResource ? !(id in instances) : deletedDisks.includes(id);
    return Promise.resolve(
      isDeleted || hasLostNamespace
        ? { id: "", props: {} }
        : { id, props: { ...(props as Inputs), ...readComputedOutputs(this.regionFile, id) } },
    );
  }

  update(id: string, urn: string, olds: unknown, news: unknown) {
    const inputs = unwrapSecrets(news) as Inputs;
    if (getType(urn) === instanceResource) {
      updateInstance(this.regionFile, id, listChangedInputs(olds, news), inputs as unknown as InstanceInputs);
    }
    return Promise.resolve({
      outs: { ...(unwrapSecrets(olds) as Inputs), ...inputs, ...readComputedOutputs(this.regionFile, id) },
    });
  }

  delete(id: string, urn: string, props: unknown) {
    if (getType(urn) === attachmentResource) detachDisk(this.regionFile, String((props as Inputs).diskId));
    if (getType(urn) !== instanceResource) return Promise.resolve();
    updateRegion(this.regionFile, ({ instances, log }) => {
      if (instances[id]?.paidUntil !== undefined && (props as Inputs).forceDelete !== true) {
        throw new Error("convert the 'PrePaid' instance to 'PostPaid', or set 'force_delete'");
      }
      // The provider converts whatever is PrePaid in the state.
      if ((props as Inputs).instanceChargeType === "PrePaid" && instances[id]?.paidUntil === undefined) {
        throw new Error("ErrorCode: InvalidInstanceChargeType.ValueNotSupported");
      }
      if (instances[id]) log.push(`${instances[id].name}: deleted`);
      Reflect.deleteProperty(instances, id);
    });
    return Promise.resolve();
  }
}

/** Empty for any resource but an instance. */
function readComputedOutputs(regionFile: string, id: string): Inputs {
  const instance = readRegion(regionFile).instances[id];
  if (!instance) return {};
  return { status: instance.status, instanceChargeType: instance.paidUntil === undefined ? "PostPaid" : "PrePaid" };
}

function getPaidUntil({ instanceChargeType }: InstanceInputs): string | undefined {
  return instanceChargeType === "PrePaid" ? "2099-01-01T16:00Z" : undefined;
}

async function createInstance(regionFile: string, id: string, inputs: InstanceInputs) {
  const { instanceName: name, privateIp: address, tags, userData, roleName } = inputs;
  updateRegion(regionFile, ({ instances, log, unavailable = [] }) => {
    if (unavailable.includes(inputs.imageId)) throw new Error("ErrorCode: InvalidImageId.NotFound");
    if (unavailable.includes(inputs.instanceType)) throw new Error("ErrorCode: OperationDenied.NoStock");
    if (Object.values(instances).some((instance) => instance.address === address)) {
      throw new Error(
        "ErrorCode: InvalidIPAddress.AlreadyUsed: The specified IPAddress is already used by other resource.",
      );
    }
    const [configDigest, version] = [expandConfigTags(tags)["consul-config"] ?? "", tags["consul-version"] ?? ""];
    instances[id] = {
      name,
      address,
      status: "Running",
      tags,
      configDigest,
      version,
      userData,
      roleName,
      disks: [],
      paidUntil: getPaidUntil(inputs),
    };
    log.push(`${name}: created`);
  });

  // Gives a test time to kill `up` after the instance exists but before the engine has recorded it.
  await sleep(1000);
}

async function attachDisk(regionFile: string, diskId: string, instanceId: string): Promise<void> {
  updateRegion(regionFile, ({ instances }) => {
    if (Object.values(instances).some(({ disks }) => disks.includes(diskId))) {
      throw new Error("ErrorCode: IncorrectDiskStatus");
    }
    instances[instanceId]?.disks.push(diskId);
  });

  while (readRegion(regionFile).holdsAttachments) await sleep(100);
}

function updateInstance(regionFile: string, id: string, keys: readonly string[], inputs: InstanceInputs) {
  if (readRegion(regionFile).throttlesNextUpdate) {
    updateRegion(regionFile, (region) => (region.throttlesNextUpdate = false));
    throw new Error("ErrorCode: Throttling");
  }

  updateRegion(regionFile, ({ instances, log, unavailable = [] }) => {
    const instance = instances[id];
    if (!instance) return;

    // The instance stays as it is, which is stopped if the update hook has run.
    const isUnavailable = (key: "instanceType" | "privateIp") =>
      keys.includes(key) && unavailable.includes(inputs[key]);
    if (isUnavailable("instanceType")) throw new Error("ErrorCode: OperationDenied.NoStock");
    if (isUnavailable("privateIp")) throw new Error("ErrorCode: InvalidPrivateIpAddress.Duplicated");

    log.push(`${instance.name}: provider updated ${keys.join(", ")}`);
    if (keys.some((key) => inputsRequiringStop.includes(key))) {
      log.push(`${instance.name}: provider ${instance.status === "Running" ? "stopped and started" : "started"}`);
      instance.status = "Running";
      instance.address = inputs.privateIp;
      instance.providerStarts = (instance.providerStarts ?? 0) + 1;
      if (keys.includes("imageId")) instance.imageChanges = (instance.imageChanges ?? 0) + 1;
    }
    if (keys.includes("instanceChargeType")) instance.paidUntil = getPaidUntil(inputs);
    instance.tags = inputs.tags;
  });
}
