// Limits of regions and zones that no API reports (docs/facts/cloud.md).

/** RunInstances cannot encrypt a system disk here. policy/rules.ts has a copy, because the pack imports nothing. */
export const zonesWithoutSystemDiskEncryption: readonly string[] = ["ap-southeast-1a", "cn-hongkong-d"];

export function canEncryptSystemDisk(zone: string): boolean {
  return !zonesWithoutSystemDiskEncryption.includes(zone);
}

/** Docker Hub and HashiCorp's release site are slow or unreachable from these regions. */
export function isMainlandChina(region: string): boolean {
  return region.startsWith("cn-") && region !== "cn-hongkong";
}
