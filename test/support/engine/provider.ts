import * as provider from "@pulumi/pulumi/provider";
import { randomBytes } from "crypto";
import { setTimeout as sleep } from "timers/promises";
import { LocalProviders } from "../../../cli/local-cluster/providers";
import { unwrapSecrets } from "../../../cli/mocks/secret-values";
import { changeRegion, readRegion } from "./region";

// Stands in for Pulumi's plugins on the level engine. Keys and certificates are real. Everything of the cloud and of a
// cluster can be made, and machines stand in a region that is a file. The provider takes its time after a machine was made,
// so that an `up` can be killed in between.

const file = process.env.REGION_FILE ?? "";
const instance = "alicloud:ecs/instance:Instance";
const attachment = "alicloud:ecs/ecsDiskAttachment:EcsDiskAttachment";

/** How ids of the cloud begin, where somebody looks at them. */
const prefixes: Readonly<Record<string, string>> = {
  [instance]: "i",
  "alicloud:vpc/network:Network": "vpc",
  "alicloud:vpc/switch:Switch": "vsw",
};

/** Inputs that a resource cannot change (docs/facts/cloud.md has those of machines); all where there is a star. */
const fixed: Readonly<Record<string, readonly string[]>> = {
  [instance]: ["availabilityZone", "systemDiskCategory"],
  "alicloud:ecs/ecsDisk:EcsDisk": ["zoneId", "kmsKeyId"],
  "alicloud:ecs/securityGroupRule:SecurityGroupRule": ["*"],
  [attachment]: ["*"],
  "kubernetes:apps/v1:StatefulSet": ["spec.selector", "spec.serviceName", "spec.volumeClaimTemplates"],
  "kubernetes:apps/v1:DaemonSet": ["spec.selector"],
  "kubernetes:batch/v1:Job": ["spec"],
  "kubernetes:core/v1:PersistentVolumeClaim": ["spec"],
  "kubernetes:core/v1:ConfigMap": ["data"],
  "kubernetes:core/v1:Secret": ["data", "stringData", "type"],
};
const named = ["metadata.name", "metadata.namespace"];
/** Inputs for which the provider stops a machine. */
const stopping = ["userData", "instanceType", "imageId", "hostName", "privateIp"];

type Inputs = Readonly<Record<string, unknown>>;

interface InstanceInputs {
  readonly imageId: string;
  readonly instanceType: string;
  readonly instanceName: string;
  readonly privateIp: string;
  readonly tags: Record<string, string>;
}

const typeOf = (urn: string) => urn.split("::")[2]?.split("$").at(-1) ?? "";
const nameOf = (urn: string) => urn.split("::").at(-1) ?? "";
const isValue = (type: string) => /^(random|tls):/.test(type);
const isObject = (type: string) => type.startsWith("kubernetes:");

function changed(olds: unknown, news: unknown): string[] {
  const [before, after] = [unwrapSecrets(olds) as Inputs, unwrapSecrets(news) as Inputs];
  return Object.keys(after).filter((key) => JSON.stringify(before[key]) !== JSON.stringify(after[key]));
}

/** What stands at a path such as `spec.selector`, as text. */
function at(inputs: unknown, path: string): string | undefined {
  const value = path.split(".").reduce((all, key) => (all as Inputs | undefined)?.[key], unwrapSecrets(inputs));
  return JSON.stringify(value);
}

/** Inputs for which a resource is replaced. */
function replacing(type: string, olds: unknown, news: unknown): string[] {
  const own = isValue(type) ? ["*"] : [...(fixed[type] ?? []), ...(isObject(type) ? named : [])];
  if (own.includes("*")) return changed(olds, news);
  return own.filter((path) => at(olds, path) !== at(news, path));
}

class PlayedProvider implements provider.Provider {
  readonly version = (require(`@pulumi/${process.env.PLAYED}/package.json`) as { version: string }).version;

  /** Inputs stay marked as secret where they are: the engine encrypts them in the state. */
  check(urn: string, olds: unknown, news: unknown) {
    const inputs = news as { metadata?: { name?: string } };
    if (!isObject(typeOf(urn)) || inputs.metadata?.name !== undefined) return Promise.resolve({ inputs });
    const { metadata } = (olds ?? {}) as typeof inputs;
    const name = metadata?.name ?? `${nameOf(urn)}-${randomBytes(4).toString("hex")}`;
    return Promise.resolve({ inputs: { ...inputs, metadata: { ...inputs.metadata, name } } });
  }

  diff(_: string, urn: string, olds: unknown, news: unknown) {
    const replaces = replacing(typeOf(urn), olds, news);
    return Promise.resolve({ changes: changed(olds, news).length > 0, replaces, deleteBeforeReplace: false });
  }

  async create(urn: string, news: unknown) {
    const type = typeOf(urn);
    const inputs = unwrapSecrets(news) as Inputs;
    if (isValue(type)) {
      const made = await new LocalProviders("").resource({ type, name: nameOf(urn), inputs });
      return { id: made.id, outs: made.state };
    }
    const id = `${prefixes[type] ?? "x"}-${randomBytes(6).toString("hex")}`;
    if (type === instance) await runInstance(id, inputs as unknown as InstanceInputs);
    if (type === attachment) {
      const { diskId, instanceId } = inputs as { diskId: string; instanceId: string };
      changeRegion(file, ({ machines }) => machines[instanceId]?.disks.push(diskId));
    }
    return { id, outs: { ...inputs, arn: `acs:ram::1234567890123456:role/${id}` } };
  }

  read(id: string, urn: string, props: unknown) {
    const gone = typeOf(urn) === instance && !(id in readRegion(file).machines);
    return Promise.resolve(gone ? { id: "", props: {} } : { id, props });
  }

  update(id: string, urn: string, olds: unknown, news: unknown) {
    const inputs = unwrapSecrets(news) as Inputs;
    if (typeOf(urn) === instance) changeInstance(id, changed(olds, news), inputs as unknown as InstanceInputs);
    return Promise.resolve({ outs: { ...(unwrapSecrets(olds) as Inputs), ...inputs } });
  }

  delete(id: string, urn: string) {
    if (typeOf(urn) !== instance) return Promise.resolve();
    changeRegion(file, ({ machines, log }) => {
      if (machines[id]) log.push(`${machines[id].name}: deleted`);
      Reflect.deleteProperty(machines, id);
    });
    return Promise.resolve();
  }
}

async function runInstance(id: string, inputs: InstanceInputs) {
  const { instanceName: name, privateIp: address, tags } = inputs;
  changeRegion(file, ({ machines, log, gone = [] }) => {
    if (gone.includes(inputs.imageId)) throw new Error("ErrorCode: InvalidImageId.NotFound");
    if (gone.includes(inputs.instanceType)) throw new Error("ErrorCode: OperationDenied.NoStock");
    if (Object.values(machines).some((machine) => machine.address === address)) {
      throw new Error(
        "ErrorCode: InvalidIPAddress.AlreadyUsed: The specified IPAddress is already used by other resource.",
      );
    }
    const [runs, version] = [tags["consul-config"] ?? "", tags["consul-version"] ?? ""];
    machines[id] = { name, address, status: "Running", tags, runs, version, disks: [] };
    log.push(`${name}: made`);
  });
  await sleep(1000);
}

function changeInstance(id: string, keys: readonly string[], { tags }: InstanceInputs) {
  changeRegion(file, ({ machines, log }) => {
    const machine = machines[id];
    if (!machine) return;
    log.push(`${machine.name}: the provider changes ${keys.join(", ")}`);
    if (keys.some((key) => stopping.includes(key))) log.push(`${machine.name}: the provider stops and starts it`);
    machine.tags = tags;
  });
}

void provider.main(new PlayedProvider(), process.argv.slice(2));
