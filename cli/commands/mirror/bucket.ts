import { createDefaultProvider } from "../../../lib/alicloud/default-credentials";

/** A location in an OSS bucket: oss://BUCKET/PREFIX. */
export interface OssLocation {
  readonly bucket: string;
  /** Without leading or trailing slashes. Empty for the root of the bucket. */
  readonly prefix: string;
}

/** Parses oss://BUCKET/PREFIX. Returns undefined if the URL is not in that form. */
export function parseOssUrl(url: string): OssLocation | undefined {
  const [, bucket, path = ""] = /^oss:\/\/([a-z0-9][a-z0-9-]{1,61}[a-z0-9])((?:\/[\w.~+-]+)*)\/?$/.exec(url) ?? [];
  return bucket === undefined ? undefined : { bucket, prefix: path.slice(1) };
}

/**
 * Returns a function that uploads a file to a bucket. It uses Alibaba Cloud's default credential chain: environment
 * variables, CLI profile, RAM role.
 */
export async function createOssUploader(
  { bucket, prefix }: OssLocation,
  region: string,
  endpoint: string | undefined,
): Promise<(name: string, body: Uint8Array) => Promise<void>> {
  // Imported lazily, because only uploads need this package.
  const { default: Oss } = await import("ali-oss");

  const { accessKeyId, accessKeySecret, securityToken } = await createDefaultProvider().getCredentials();
  // Temporary credentials outlast the upload, but the OSS client logs a warning unless it has a refresh function.
  const stsOptions = securityToken
    ? {
        stsToken: securityToken,
        refreshSTSToken: () => Promise.resolve({ accessKeyId, accessKeySecret, stsToken: securityToken }),
      }
    : {};

  const client = new Oss({
    bucket,
    region: `oss-${region}`,
    endpoint: endpoint ?? `https://oss-${region}.aliyuncs.com`,
    accessKeyId,
    accessKeySecret,
    authorizationV4: true,
    timeout: "10m",
    ...stsOptions,
  });

  return async (name, body) => {
    const key = [prefix, name].filter(Boolean).join("/");
    try {
      await client.put(key, Buffer.from(body));
    } catch (error) {
      const { code = "", message } = error as { code?: string; message: string };
      const hint = getUploadHint(code, region);
      throw new Error(`cannot write oss://${bucket}/${key}: ${code} ${message}; ${hint}`, { cause: error });
    }
  };
}

function getUploadHint(errorCode: string, region: string): string {
  // Affects buckets in mainland China for accounts that activated OSS on or after 20 March 2025 (docs/contributing/assumptions/cloud.md).
  if (errorCode.startsWith("PublicEndpointForbidden")) {
    return (
      "this account can access buckets in mainland China only through a custom domain or the internal endpoint. " +
      `Run this command on an instance in ${region} with --endpoint https://oss-${region}-internal.aliyuncs.com, ` +
      "or download to a directory (--to DIRECTORY) and upload it in the console"
    );
  }
  return "check that the credentials have the oss:PutObject permission on this path";
}
