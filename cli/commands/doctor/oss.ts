import { CloudConfig } from "../../../lib/alicloud/config";
import { getOssEndpoint } from "../../../lib/alicloud/endpoints";
import { Bucket } from "../../deployment/bucket";

/** Reaches a bucket as the alicloud provider would, in the stack's region unless another one is given. */
export function openBucket(
  cloud: CloudConfig,
  { name, prefix = "", region = cloud.region }: { name: string; prefix?: string; region?: string },
): Bucket {
  const host = region === cloud.region ? cloud.ossEndpoint : getOssEndpoint(region, cloud);

  return new Bucket({
    name,
    prefix,
    cloud: { ...cloud, region },
    endpoint: host === undefined || host.includes("://") ? host : `https://${host}`,
    isCustomDomain: false,
    endpointHint: "This account cannot use the public endpoint of OSS",
  });
}

/** The error code of OSS, for an error that `Bucket` has thrown. */
export function getOssErrorCode(error: unknown): string {
  return ((error as Error).cause as { code?: string } | undefined)?.code ?? "";
}
