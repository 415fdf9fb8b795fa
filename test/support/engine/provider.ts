import { handleUnaryCall, Server } from "@grpc/grpc-js";
import { ConfigureRequest, DiffRequest, DiffResponse } from "@pulumi/pulumi/proto/provider_pb";
import * as provider from "@pulumi/pulumi/provider";
import { randomBytes } from "crypto";
import { readFile } from "fs/promises";
import { setTimeout as sleep } from "timers/promises";
import { LocalProviders } from "../../../cli/local-cluster/providers";
import { unwrapSecrets } from "../../../cli/offline/secret-values";
import { expandConfigTags } from "../../../lib/consul/instance/tags";
import { exitWithEngine } from "./exit-with-engine";
import { diffConfig, isUnauthorized, ProviderConfig } from "./kubernetes-config";
import { detachDisk, readRegion, updateRegion } from "./region";

// A fake of Pulumi's provider plugins for the engine suite. Keys and certificates are real. It accepts any Alibaba
// Cloud or Kubernetes resource, and records instances in the fake region (region.ts).

const regionFile = process.env.REGION_FILE ?? "";
const instanceResource = "alicloud:ecs/instance:Instance";
const getClusterCredential = "alicloud:cs/getClusterCredential:getClusterCredential";
const attachmentResource = "alicloud:ecs/ecsDiskAttachment:EcsDiskAttachment";
const secretResource = "kubernetes:core/v1:Secret";

/** Set by `serveProvider`. The engine starts a process for each provider. */
let providerConfig: ProviderConfig = {};
let isUnreachable: boolean | undefined;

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
const inputsRequiringStop = ["userData", "instanceType", "imageId", "hostName", "privateIp"];

type Inputs = Readonly<Record<string, unknown>>;

interface InstanceInputs {
  readonly imageId: string;
  readonly instanceType: string;
  readonly instanceName: string;
  readonly privateIp: string;
  readonly userData: string;
  readonly instanceChargeType?: string;
  readonly tags: Record<string, string>;
}

const getType = (urn: string) => urn.split("::")[2]?.split("$").at(-1) ?? "";
const getName = (urn: string) => urn.split("::").at(-1) ?? "";
const isGeneratedValue = (type: string) => /^(random|tls):/.test(type);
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

function listReplacingInputs(type: string, olds: unknown, news: unknown): string[] {
  const paths = isGeneratedValue(type)
    ? ["*"]
    : [...(immutableInputs[type] ?? []), ...(isKubernetesObject(type) ? identityInputs : [])];
  // As in the Kubernetes provider's forceNewProperties (docs/contributing/assumptions/pulumi.md).
  const isMutable = providerConfig.enableSecretMutable === "true" && getJsonAt(news, "immutable") !== "true";
  if (type === secretResource && !isMutable) paths.push("data", "stringData");

  if (paths.includes("*")) return listChangedInputs(olds, news);
  return paths.filter((path) => getJsonAt(olds, path) !== getJsonAt(news, path));
}

export class FakeProvider implements provider.Provider {
  readonly version = (require(`@pulumi/${process.env.FAKE_PLUGIN}/package.json`) as { version: string }).version;

  /** Keeps secret inputs wrapped, so that the engine encrypts them in the state. */
  check(urn: string, olds: unknown, news: unknown) {
    const inputs = news as { metadata?: { name?: string } };
    if (!isKubernetesObject(getType(urn)) || inputs.metadata?.name !== undefined) return Promise.resolve({ inputs });
    const { metadata } = (olds ?? {}) as typeof inputs;
    const name = metadata?.name ?? `${getName(urn)}-${randomBytes(4).toString("hex")}`;
    return Promise.resolve({ inputs: { ...inputs, metadata: { ...inputs.metadata, name } } });
  }

  diff(_: string, urn: string, olds: unknown, news: unknown) {
    const replaces = listReplacingInputs(getType(urn), olds, news);
    return Promise.resolve({ changes: listChangedInputs(olds, news).length > 0, replaces, deleteBeforeReplace: false });
  }

  async create(urn: string, news: unknown) {
    const type = getType(urn);
    const inputs = unwrapSecrets(news) as Inputs;
    if (isGeneratedValue(type)) {
      const created = await new LocalProviders("").resource({ type, name: getName(urn), inputs });
      return { id: created.id, outs: created.state };
    }
    if (type === "kubernetes:core/v1:Namespace") {
      return { id: (inputs.metadata as { name: string }).name, outs: inputs };
    }
    if (inputs.type === "kubernetes.io/service-account-token") {
      // It loads the whole program, which would slow the start of every provider.
      const { fakeServiceAccountData } = await import("../../../cli/offline/fixtures");
      return { id: getName(urn), outs: { ...inputs, data: fakeServiceAccountData("token") } };
    }

    const id = `${idPrefixes[type] ?? "x"}-${randomBytes(6).toString("hex")}`;
    if (type === instanceResource) await createInstance(id, inputs as unknown as InstanceInputs);
    if (type === attachmentResource) await attachDisk(String(inputs.diskId), String(inputs.instanceId));
    return { id, outs: { ...inputs, ...readComputedOutputs(id), arn: `acs:ram::1234567890123456:role/${id}` } };
  }

  async invoke(token: string) {
    const file = process.env.ACK_KUBECONFIG_FILE;
    if (token !== getClusterCredential || file === undefined) {
      throw new Error(`the fake provider cannot invoke ${token}`);
    }
    return { outputs: { kubeConfig: await readFile(file, "utf8") } };
  }

  read(id: string, urn: string, props: unknown) {
    const isDeleted = getType(urn) === instanceResource && !(id in readRegion(regionFile).instances);
    return Promise.resolve(
      isDeleted ? { id: "", props: {} } : { id, props: { ...(props as Inputs), ...readComputedOutputs(id) } },
    );
  }

  update(id: string, urn: string, olds: unknown, news: unknown) {
    const inputs = unwrapSecrets(news) as Inputs;
    if (getType(urn) === instanceResource) {
      updateInstance(id, listChangedInputs(olds, news), inputs as unknown as InstanceInputs);
    }
    return Promise.resolve({ outs: { ...(unwrapSecrets(olds) as Inputs), ...inputs, ...readComputedOutputs(id) } });
  }

  delete(id: string, urn: string, props: unknown) {
    if (getType(urn) === attachmentResource) detachDisk(regionFile, String((props as Inputs).diskId));
    if (getType(urn) !== instanceResource) return Promise.resolve();
    updateRegion(regionFile, ({ instances, log }) => {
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
function readComputedOutputs(id: string): Inputs {
  const instance = readRegion(regionFile).instances[id];
  if (!instance) return {};
  return { status: instance.status, instanceChargeType: instance.paidUntil === undefined ? "PostPaid" : "PrePaid" };
}

function getPaidUntil({ instanceChargeType }: InstanceInputs): string | undefined {
  return instanceChargeType === "PrePaid" ? "2099-01-01T16:00Z" : undefined;
}

async function createInstance(id: string, inputs: InstanceInputs) {
  const { instanceName: name, privateIp: address, tags, userData } = inputs;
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
      disks: [],
      paidUntil: getPaidUntil(inputs),
    };
    log.push(`${name}: created`);
  });

  // Gives a test time to kill `up` after the instance exists but before the engine has recorded it.
  await sleep(1000);
}

async function attachDisk(diskId: string, instanceId: string): Promise<void> {
  updateRegion(regionFile, ({ instances }) => {
    if (Object.values(instances).some(({ disks }) => disks.includes(diskId))) {
      throw new Error("ErrorCode: IncorrectDiskStatus");
    }
    instances[instanceId]?.disks.push(diskId);
  });

  while (readRegion(regionFile).holdsAttachments) await sleep(100);
}

function updateInstance(id: string, keys: readonly string[], inputs: InstanceInputs) {
  updateRegion(regionFile, ({ instances, log }) => {
    const instance = instances[id];
    if (!instance) return;
    log.push(`${instance.name}: provider updated ${keys.join(", ")}`);
    if (keys.some((key) => inputsRequiringStop.includes(key))) {
      log.push(`${instance.name}: provider ${instance.status === "Running" ? "stopped and started" : "started"}`);
      instance.status = "Running";
    }
    if (keys.includes("instanceChargeType")) instance.paidUntil = getPaidUntil(inputs);
    instance.tags = inputs.tags;
  });
}

type Handler = handleUnaryCall<unknown, unknown>;

/** Adds what the SDK's server lacks: it discards the provider's configuration, and cannot compare two of them. */
function wrapKubernetesHandler(method: string, handler: Handler): Handler {
  return (call, callback) => {
    if (method === "DiffConfig") return void callback(null, buildConfigDiff(call.request as DiffRequest));
    if (method === "Configure") providerConfig = parseConfig((call.request as ConfigureRequest).getArgs());

    const needsCluster = ["Create", "Read", "Update", "Delete"].includes(method);
    if (needsCluster && (isUnreachable ??= isUnauthorized(providerConfig))) {
      return void callback(new Error("configured Kubernetes cluster is unreachable"));
    }
    handler(call, callback);
  };
}

function parseConfig(struct: { toJavaScript(): unknown } | undefined): ProviderConfig {
  return unwrapSecrets(struct?.toJavaScript() ?? {}) as ProviderConfig;
}

function buildConfigDiff(request: DiffRequest): DiffResponse {
  const { diffs, replaces } = diffConfig(parseConfig(request.getOlds()), parseConfig(request.getNews()));
  const { DIFF_SOME, DIFF_NONE } = DiffResponse.DiffChanges;
  return new DiffResponse()
    .setChanges(diffs.length > 0 ? DIFF_SOME : DIFF_NONE)
    .setDiffsList(diffs)
    .setReplacesList(replaces);
}

/** Runs a provider plugin. */
export function serveProvider(implementation: provider.Provider): void {
  const register = Reflect.get(Server.prototype, "register") as (...args: unknown[]) => boolean;
  function registerWrapped(this: Server, path: string, handler: Handler, ...rest: unknown[]): boolean {
    return register.call(this, path, wrapKubernetesHandler(path.replace(/.*\//, ""), handler), ...rest);
  }

  if (process.env.FAKE_PLUGIN === "kubernetes") Reflect.set(Server.prototype, "register", registerWrapped);

  exitWithEngine();
  void provider.main(implementation, process.argv.slice(2));
}

if (require.main === module) serveProvider(new FakeProvider());
