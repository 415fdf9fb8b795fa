import { readEachStack } from "./related-stacks";
import { parseConfigValue } from "./stack-file";

/** The names that a stack file uses outside its region: in the account (RAM), or in all of OSS. */
export interface BackupNames {
  readonly stack: string;
  readonly region: string;
  readonly ramPrefix: string;
  readonly buckets: readonly string[];
}

interface BackupsBlock {
  readonly bucket?: string;
  readonly ramPrefix?: string;
  readonly replica?: { readonly bucket?: string };
}

/** Lists the names of this project's stacks that have a bucket and are in another region. They may not be deployed. */
export function listBackupNamesOutside(ownRegion: string, directory?: string): BackupNames[] {
  return readEachStack((stack, { config }) => {
    const region = config["alicloud:region"];
    const backups = parseConfigValue(config, "consul:backups") as BackupsBlock | undefined;
    if (backups?.bucket === undefined || region === undefined || region === ownRegion) return [];

    const ramPrefix = backups.ramPrefix ?? `consul-${config["consul:datacenter"] ?? "dc1"}`;
    return { stack, region, ramPrefix, buckets: [backups.bucket, backups.replica?.bucket ?? []].flat() };
  }, directory);
}
