import { createHash } from "crypto";
import { once } from "events";
import { IncomingMessage } from "http";
import { createServer } from "https";
import { AddressInfo } from "net";
import { buffer } from "stream/consumers";
import { createCertificate } from "./certificate";

/** Temporary credentials, and the RAM policy of their role. */
export interface OssIdentity {
  readonly accessKeyId: string;
  readonly securityToken: string;
  readonly policy: { readonly Statement: readonly { Action: string | string[]; Resource: string }[] };
}

export interface FakeOssS3 {
  readonly endpoint: string;
  readonly caCertificate: string;
  readonly objects: ReadonlyMap<string, Buffer>;
  stop(): void;
}

interface Response {
  readonly status: number;
  readonly body?: string | Buffer;
}

const actionsByMethod: Readonly<Record<string, string>> = {
  GET: "oss:GetObject",
  HEAD: "oss:GetObject",
  PUT: "oss:PutObject",
  DELETE: "oss:DeleteObject",
};

function fail(status: number, code: string, message = code): Response {
  return { status, body: `<Error><Code>${code}</Code><Message>${message}</Message></Error>` };
}

/**
 * The part of the S3 API of OSS that Pulumi uses for its state: docs/contributing/assumptions/pipelines.md#state-in-oss.
 * It does not verify signatures. Unlike OSS, it takes the bucket from the path, because it has no host name.
 */
export async function startFakeOssS3(identities: readonly OssIdentity[]): Promise<FakeOssS3> {
  const objects = new Map<string, Buffer>();
  const certificate = await createCertificate();

  const server = createServer(certificate, (request, response) => {
    void buffer(request).then((content) => {
      const { status, body = "" } = respond(objects, identities, request, content);
      const etag = `"${createHash("md5").update(body).digest("hex")}"`;
      response.writeHead(status, { etag, "content-length": Buffer.byteLength(body) }).end(body);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  return {
    endpoint: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    caCertificate: certificate.cert,
    objects,
    stop() {
      server.closeAllConnections();
      server.close();
    },
  };
}

function isAllowed({ policy }: OssIdentity, action: string, path: string): boolean {
  const resource = `acs:oss:*:*:${path}`;
  return policy.Statement.some(
    ({ Action, Resource }) =>
      [Action].flat().includes(action) &&
      (Resource.endsWith("*") ? resource.startsWith(Resource.slice(0, -1)) : resource === Resource),
  );
}

function respond(
  objects: Map<string, Buffer>,
  identities: readonly OssIdentity[],
  { method = "", url = "", headers }: IncomingMessage,
  content: Buffer,
): Response {
  const { pathname, searchParams } = new URL(url, "https://oss");
  const path = decodeURIComponent(pathname.slice(1));
  const isListing = searchParams.has("list-type");

  const identity = identities.find(
    ({ accessKeyId, securityToken }) =>
      headers.authorization?.includes(`Credential=${accessKeyId}/`) &&
      headers["x-amz-security-token"] === securityToken,
  );
  if (identity === undefined) return fail(403, "InvalidAccessKeyId");

  const action = isListing ? "oss:ListObjects" : (actionsByMethod[method] ?? "");
  if (!isAllowed(identity, action, path)) return fail(403, "AccessDenied");

  if (headers["x-amz-content-sha256"] === "STREAMING-UNSIGNED-PAYLOAD-TRAILER") {
    return fail(400, "InvalidArgument", "aws-chunked encoding is not supported");
  }

  if (isListing) return list(objects, path, searchParams);
  if (method === "DELETE") {
    objects.delete(path);
    return { status: 204 };
  }

  const copySource = headers["x-amz-copy-source"];
  if (method === "PUT" && copySource === undefined) {
    objects.set(path, content);
    return { status: 200 };
  }

  const stored = objects.get(copySource === undefined ? path : decodeURIComponent(String(copySource)));
  if (stored === undefined) return fail(404, "NoSuchKey");
  if (method !== "PUT") return { status: 200, body: stored };

  objects.set(path, stored);
  return { status: 200, body: "<CopyObjectResult></CopyObjectResult>" };
}

function list(objects: ReadonlyMap<string, Buffer>, bucket: string, query: URLSearchParams): Response {
  const prefix = query.get("prefix") ?? "";
  const keys = [...objects.keys()].map((path) => path.slice(bucket.length + 1)).filter((key) => key.startsWith(prefix));

  const entries = keys.sort().map((key) => {
    const slash = query.has("delimiter") ? key.indexOf("/", prefix.length) : -1;
    if (slash >= 0) return `<CommonPrefixes><Prefix>${key.slice(0, slash + 1)}</Prefix></CommonPrefixes>`;

    const size = objects.get(`${bucket}/${key}`)?.length ?? 0;
    return `<Contents><Key>${key}</Key><Size>${size}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>`;
  });
  return { status: 200, body: `<ListBucketResult>${[...new Set(entries)].join("")}</ListBucketResult>` };
}
