import { createHash } from "crypto";
import { Plan } from "./model";

const maxBucketNameLength = 63;

/** The name must be unique in all of OSS, as a VPC's ID is. docs/ram-policy.json allows its prefix. */
export function chooseBucketName({ datacenter, network }: Plan): string {
  const digest = createHash("sha256").update(`${network.vpcId}/${datacenter}`).digest("hex");
  const suffix = `-${digest.slice(0, 10)}`;

  return `consul-snapshots-${datacenter}`.slice(0, maxBucketNameLength - suffix.length) + suffix;
}

const timeZonesByRegion: Readonly<Record<string, string>> = {
  "ap-northeast-1": "Asia/Tokyo",
  "ap-northeast-2": "Asia/Seoul",
  "ap-southeast-1": "Asia/Singapore",
  "ap-southeast-3": "Asia/Kuala_Lumpur",
  "ap-southeast-5": "Asia/Jakarta",
  "ap-southeast-6": "Asia/Manila",
  "ap-southeast-7": "Asia/Bangkok",
  "cn-hongkong": "Asia/Hong_Kong",
  "eu-central-1": "Europe/Berlin",
  "eu-west-1": "Europe/London",
  "me-central-1": "Asia/Riyadh",
  "me-east-1": "Asia/Dubai",
  "na-south-1": "America/Mexico_City",
  "us-east-1": "America/New_York",
  "us-west-1": "America/Los_Angeles",
};

/** Puts the maintenance window in the region's night, wherever `init` runs. */
export function chooseTimeZone(region: string): string {
  return timeZonesByRegion[region] ?? (region.startsWith("cn-") ? "Asia/Shanghai" : "UTC");
}
