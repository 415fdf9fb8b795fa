// A fake of Pulumi's alicloud provider, which keeps its resources in the fake region.

import { randomBytes } from "crypto";
import { readFile } from "fs/promises";
import { setTimeout as sleep } from "timers/promises";
import { secondCluster } from "../../alicloud/account";
import { getSecondKubeconfig } from "../kubernetes-config";
import { getType, PartialFailure, Provider } from "../provider-service";
import { getPluginVersion } from "../pulumi-cli";
import { detachDisk, readRegion, throwIfCallFails, updateRegion } from "../region";
import { applyChanges, checkInputs, listChanges, pick, refreshInputs } from "./bridge";
import { createInstance, deleteInstance, readInstance, updateInstance } from "./instance";
import { readResources, writeResource } from "./resources";
import { attachmentType, bucketType, diskType, getSchema, instanceType, Properties, roleType } from "./schemas";

const getClusterCredential = "alicloud:cs/getClusterCredential:getClusterCredential";

/** For the resource types whose IDs are validated or asserted on. */
const idPrefixes: Readonly<Record<string, string>> = {
  [instanceType]: "i",
  "alicloud:vpc/network:Network": "vpc",
  "alicloud:vpc/switch:Switch": "vsw",
};

/** @param env the environment that the engine has started the plugin with */
export function createAlicloudProvider(env: NodeJS.ProcessEnv): Provider {
  const regionFile = env.REGION_FILE ?? "";

  return {
    name: "alicloud",
    version: getPluginVersion("alicloud"),
    env,
    configure: () => undefined,

    async invoke(token, args) {
      const file = env.ACK_KUBECONFIG_FILE;
      if (token !== getClusterCredential || file === undefined) {
        throw new Error(`the fake provider cannot invoke ${token}`);
      }
      const isSecond = (args as { clusterId?: string }).clusterId === secondCluster.id;
      return { outputs: { kubeConfig: await readFile(isSecond ? getSecondKubeconfig(file) : file, "utf8") } };
    },

    check: (urn, _olds, news) => Promise.resolve(checkInputs(getSchema(getType(urn)), news as Properties)),

    diff(_id, urn, olds: Properties, news: Properties, ignoreChanges) {
      const schema = getSchema(getType(urn));
      const changes = listChanges(schema, olds, news, ignoreChanges);
      const replaces = changes.filter((key) => schema.forceNew?.includes(key));
      return Promise.resolve({ changes: changes.length > 0, replaces });
    },

    async create(urn, inputs: Properties) {
      const type = getType(urn);
      const randomId = `${idPrefixes[type] ?? "x"}-${randomBytes(6).toString("hex")}`;
      const id = type === bucketType ? String(inputs.bucket) : randomId;
      if (type === instanceType) return { id, outs: await createInstance(regionFile, id, inputs) };

      if (type === attachmentType) await attachDisk(regionFile, String(inputs.diskId), String(inputs.instanceId));
      return { id, outs: createResource(regionFile, type, id, inputs) };
    },

    read(id, urn, state: Properties, inputs) {
      // The provider does not retry this call, even if it is throttled.
      if (getType(urn) === instanceType) throwIfCallFails(regionFile, "DescribeInstanceAttribute");

      const props = getType(urn) === instanceType ? readInstance(regionFile, id, state) : readResource(regionFile, id);
      return Promise.resolve(props ? { id, props, inputs: refreshInputs(inputs as Properties, props) } : {});
    },

    update(id, urn, olds: Properties, news: Properties, ignoreChanges) {
      const type = getType(urn);
      const update = type === instanceType ? updateInstance : updateResource;
      const changes = listChanges(getSchema(type), olds, news, ignoreChanges);
      return Promise.resolve({ outs: update(regionFile, id, olds, news, changes) });
    },

    delete(id, urn, state: Properties) {
      const type = getType(urn);
      if (type === attachmentType) {
        throwIfCallFails(regionFile, "DetachDisk", String(state.instanceId));
        detachDisk(regionFile, String(state.diskId));
      }

      if (type === instanceType) deleteInstance(regionFile, id, state);
      else writeResource(regionFile, id, undefined);
      return Promise.resolve();
    },
  };
}

function createResource(regionFile: string, type: string, id: string, inputs: Properties): Properties {
  if (id in readResources(regionFile)) {
    throw new Error(
      `[ERROR] The specified bucket name: "${id}" is not available. The bucket namespace is shared by all users of ` +
        "the OSS system. Please select a different name and try again.",
    );
  }

  const properties = { ...inputs, id, ...(type === roleType && { arn: `acs:ram::1234567890123456:role/${id}` }) };
  const { action = "", sets = "", stored = [] } = getSchema(type).lastCreateCall ?? {};
  try {
    throwIfCallFails(regionFile, action);
  } catch (cause) {
    writeResource(regionFile, id, { type, properties: applyChanges(properties, {}, [sets]) });
    throw new PartialFailure(id, pick(properties, ["id", ...stored]), cause);
  }

  writeResource(regionFile, id, { type, properties });
  return properties;
}

/** @returns undefined if the resource does not exist */
function readResource(regionFile: string, id: string): Properties | undefined {
  const { type, properties } = readResources(regionFile)[id] ?? {};
  if (type !== attachmentType) return properties;

  const instance = readRegion(regionFile).instances[String(properties?.instanceId)];
  return instance?.disks.includes(String(properties?.diskId)) ? properties : undefined;
}

function updateResource(
  regionFile: string,
  id: string,
  state: Properties,
  inputs: Properties,
  changes: readonly string[],
): Properties {
  const record = readResources(regionFile)[id];
  if (!record) throw new Error("Resource provider reported that the resource did not exist while updating");

  const properties = applyChanges(record.properties, inputs, changes);
  if (record.type === diskType && Number(properties.size) < Number(record.properties.size)) {
    throw new PartialFailure(id, state, new Error("ErrorCode: InvalidDiskSize.TooSmall"));
  }

  writeResource(regionFile, id, { ...record, properties });
  return properties;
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
