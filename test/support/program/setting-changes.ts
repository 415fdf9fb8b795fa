// Changes to the settings of a committed stack, and what they must not delete.

import { addRequiredSettings } from "./edit";

/** Values by the path of a setting. Undefined removes it. */
export type Change = Readonly<Record<string, unknown>>;

export interface Resource {
  readonly urn: string;
  readonly type: string;
  readonly inputs?: Readonly<Record<string, unknown>>;
}

/** Each block that can be turned off or handed over without a confirmation. */
export const turnOffs: Readonly<Record<"prod" | "dev", readonly Change[]>> = {
  prod: [
    { apps: undefined },
    { logins: undefined },
    { monitoring: undefined },
    { peers: undefined },
    { backups: undefined },
    { backups: { enabled: false } },
    { "backups.replica": undefined },
    { "servers.roleName": "theirs" },
    { "servers.ui": false },
    { "monitoring.scrape": false, "monitoring.rules": false },
  ],
  dev: [
    { agents: undefined },
    { "servers.ui": undefined },
    { "servers.storage": { keep: false } },
    {
      "backups.bucket": undefined,
      "backups.rrsa": undefined,
      "backups.prefix": undefined,
      "backups.bucketDays": undefined,
    },
  ],
};

const holdsData = /:(Namespace|StatefulSet|PersistentVolumeClaim|Instance|EcsDisk|PrivateKey)$/;

const nameInputs: Readonly<Record<string, string>> = { Role: "roleName", Policy: "policyName", Bucket: "bucket" };

/** @param config the `config` section of a stack file */
export function applyChange(config: Record<string, unknown>, change: Change): void {
  for (const [path, value] of Object.entries(change)) {
    const keys = `consul:${path}`.split(".");
    const field = keys.pop() ?? "";

    let block = config;
    for (const key of keys) block = (block[key] ??= {}) as Record<string, unknown>;

    if (value === undefined) Reflect.deleteProperty(block, field);
    else block[field] = structuredClone(value);
  }
}

/** Like `applyChange`, for the configuration of a program, which gets each block as JSON. */
export function applyToJson(config: Record<string, string>, change: Change): void {
  for (const [path, value] of Object.entries(change)) {
    const key = `consul:${path.replace(/\..*/, "")}`;
    const blocks: Record<string, unknown> = path.includes(".")
      ? { [key]: JSON.parse(config[key] ?? "{}") as unknown }
      : {};
    applyChange(blocks, { [path]: value });

    const block = blocks[key];
    if (block === undefined) Reflect.deleteProperty(config, key);
    else config[key] = typeof block === "string" ? block : JSON.stringify(block);
  }
  addRequiredSettings(config);
}

/** Returns the URNs of the deleted resources that held data, or that a remaining one refers to. */
export function listHarmfulDeletions(deleted: readonly Resource[], remaining: readonly Resource[]): string[] {
  const isNeeded = (resource: Resource): boolean =>
    holdsData.test(resource.type) || remaining.some((other) => refersTo(other, resource));
  return deleted.filter(isNeeded).map(({ urn }) => urn);
}

function refersTo({ inputs = {} }: Resource, target: Resource): boolean {
  if (target.type.startsWith("alicloud:")) {
    const key = nameInputs[target.type.replace(/.*:/, "")];
    return key !== undefined && inputs[key] === target.inputs?.[key];
  }
  if (!/:(Secret|ConfigMap|ServiceAccount|Service|Role)$/.test(target.type)) return false;

  const { metadata, ...fields } = inputs as { metadata?: { namespace?: string } };
  const { name, namespace } = target.inputs?.metadata as { name: string; namespace: string };
  return metadata?.namespace === namespace && JSON.stringify(fields).includes(`"${name}"`);
}
