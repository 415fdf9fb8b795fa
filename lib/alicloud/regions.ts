// Limits of regions and zones that no API reports (docs/contributing/assumptions/cloud.md).

/** RunInstances cannot encrypt a system disk here. policy/rules.ts has a copy, because the pack imports nothing. */
export const zonesWithoutSystemDiskEncryption: readonly string[] = ["ap-southeast-1a", "cn-hongkong-d"];

export function canEncryptSystemDisk(zone: string): boolean {
  return !zonesWithoutSystemDiskEncryption.includes(zone);
}

/** A region ID. It excludes zone IDs, and OSS locations such as oss-cn-hangzhou. */
export const regionPattern = /^(?!oss-)[a-z]{2,3}(-[a-z]{2,})+(-\d+(-[a-z]+-\d+)?)?$/;

/** A zone ID is the region ID and a letter, as in cn-hangzhou-h and ap-southeast-1a. */
export function getRegionOfZone(zone: string): string {
  return zone.replace(/-?.$/, "");
}

/** Docker Hub and HashiCorp's release site are slow or unreachable from these regions. */
export function isMainlandChina(region: string): boolean {
  return region.startsWith("cn-") && region !== "cn-hongkong";
}

const regionsWithOssGatewayEndpoints: readonly string[] = [
  ...["cn-hangzhou", "cn-shanghai", "cn-qingdao", "cn-beijing", "cn-zhangjiakou", "cn-huhehaote", "cn-wulanchabu"],
  ...["cn-shenzhen", "cn-heyuan", "cn-guangzhou", "cn-chengdu", "cn-hongkong"],
  ...["ap-northeast-1", "ap-southeast-1", "ap-southeast-3", "ap-southeast-5"],
  ...["eu-central-1", "eu-west-1", "us-west-1", "us-east-1", "me-east-1"],
];

/** Elsewhere, OSS cannot tell which VPC a request comes from, so `acs:SourceVpc` matches none. */
export function supportsSourceVpc(region: string): boolean {
  return regionsWithOssGatewayEndpoints.includes(region);
}

const regionsWithZoneRedundantStorage: readonly string[] = [
  ...["cn-hangzhou", "cn-shanghai", "cn-beijing", "cn-zhangjiakou", "cn-wulanchabu", "cn-shenzhen", "cn-hongkong"],
  ...["ap-northeast-1", "ap-southeast-1", "ap-southeast-3", "ap-southeast-5", "eu-central-1"],
];

/** Whether OSS is known to offer ZRS for the Standard storage class. Other regions may have added it since. */
export function offersZoneRedundantStorage(region: string): boolean {
  return regionsWithZoneRedundantStorage.includes(region);
}
