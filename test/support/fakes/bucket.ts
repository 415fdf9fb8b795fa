import { createHash, createHmac, randomUUID } from "crypto";
import { createServer, IncomingMessage, RequestListener, Server, ServerResponse } from "http";
import { AddressInfo, Server as NetServer } from "net";
import { buffer } from "stream/consumers";

interface StoredObject {
  readonly body: Buffer;
  readonly version: string;
  readonly keys: string | undefined;
}

interface Credentials {
  readonly AccessKeyId: string;
  readonly AccessKeySecret: string;
  readonly SecurityToken?: string;
}

/** What a signature depends on, besides the request. */
interface SigningScope {
  readonly bucket: string;
  readonly region: string;
  readonly credentials: Credentials;
}

/** Small, so that every listing has several pages. */
const pageSize = 2;

/** A fake of OSS with one versioned bucket. Every request needs a V4 signature. */
export class FakeBucket {
  readonly objects = new Map<string, StoredObject>();
  /** The signatures of the signed URLs that were used. */
  readonly urlSignatures: string[] = [];
  /** If set, requests without a signed URL fail with this error code. */
  errorCode: string | undefined;
  acl = "private";
  /** As JSON. */
  policy: string | undefined;
  private readonly servers: Server[] = [];

  /** @param scope verifies the signatures in headers. Only for tests whose requests have no query, such as uploads. */
  constructor(private readonly scope?: SigningScope) {}

  readonly serve: RequestListener = (request, response) => {
    buffer(request).then(
      (body) => this.respond(request, body, response),
      () => response.destroy(),
    );
  };

  /** @param socket an existing listening socket. @returns the URL on loopback if there is none */
  async listen(socket?: NetServer): Promise<string> {
    const server = createServer(this.serve);
    this.servers.push(server);
    await new Promise<void>((done) => (socket ? server.listen(socket, done) : server.listen(0, "127.0.0.1", done)));
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  put(key: string, body: Buffer, keys?: string): void {
    this.objects.set(key, { body, keys, version: randomUUID() });
  }

  stop(): void {
    for (const server of this.servers) server.close().closeAllConnections();
  }

  respond(request: IncomingMessage, body: Buffer, response: ServerResponse): ServerResponse {
    const fail = (status: number, code: string) => response.writeHead(status).end(formatOssError(code));
    const { pathname, searchParams: query } = new URL(request.url ?? "", "http://oss");
    const key = decodeURIComponent(pathname.slice(1));

    const signature = query.get("x-oss-signature");
    if (signature !== null) this.urlSignatures.push(signature);

    const denial = signature === null ? (this.authenticate(request) ?? this.errorCode) : undefined;
    if (denial !== undefined) return fail(403, denial);

    if (query.has("policy")) {
      return this.policy === undefined ? fail(404, "NoSuchBucketPolicy") : response.end(this.policy);
    }
    if (key === "" && query.has("acl")) return response.end(formatAcl(this.acl));
    if (key === "") return response.end(this.list(query));
    if (request.method === "PUT") {
      const digest = createHash("md5").update(body).digest("base64");
      if ((request.headers["content-md5"] ?? digest) !== digest) return fail(400, "InvalidDigest");

      this.put(key, body, request.headers["x-oss-meta-keys"] as string | undefined);
      return response.end();
    }

    const object = this.objects.get(key);
    if (object === undefined) return fail(404, "NoSuchKey");
    if (query.has("acl")) return response.end(formatAcl("default"));
    if (request.method === "DELETE") {
      // Without the version, OSS keeps the data behind a delete marker.
      if (query.get("versionId") === object.version) this.objects.delete(key);
      return response.writeHead(204).end();
    }

    const metadata = object.keys === undefined ? {} : { "x-oss-meta-keys": object.keys };
    response.writeHead(200, { ...metadata, "x-oss-version-id": object.version, "content-length": object.body.length });
    return response.end(object.body);
  }

  /** @returns an error code, or undefined if the request is authentic */
  private authenticate({ method = "", url: path = "", headers }: IncomingMessage): string | undefined {
    if (!headers.authorization?.startsWith("OSS4-HMAC-SHA256 ")) return "AccessDenied";
    if (this.scope === undefined) return undefined;

    const { bucket, region, credentials } = this.scope;
    const expected = signOssRequest({ method, path, headers }, bucket, region, credentials);
    if (headers.authorization !== expected) return "SignatureDoesNotMatch";
    return headers["x-oss-security-token"] === credentials.SecurityToken ? undefined : "InvalidSecurityToken";
  }

  private list(query: URLSearchParams): string {
    const prefix = query.get("prefix") ?? "";
    const start = Number(query.get("continuation-token") ?? 0);
    const isListed = (key: string) => !query.has("delimiter") || !key.includes("/", prefix.length);
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && isListed(key));

    const page = keys.sort().slice(start, start + pageSize);
    const contents = page.map(
      (key) => `<Contents><Key>${key}</Key><Size>${this.objects.get(key)?.body.length}</Size></Contents>`,
    );
    const isTruncated = start + pageSize < keys.length;
    const next = isTruncated ? `<NextContinuationToken>${start + pageSize}</NextContinuationToken>` : "";
    return `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>${next}${contents.join("")}</ListBucketResult>`;
  }
}

function formatAcl(grant: string): string {
  const list = `<AccessControlList><Grant>${grant}</Grant></AccessControlList>`;
  return `<AccessControlPolicy><Owner><ID>1</ID></Owner>${list}</AccessControlPolicy>`;
}

export function formatOssError(code: string): string {
  const error = `<Error>\n  <Code>${code}</Code>\n  <Message>rejected</Message>\n</Error>`;
  return `<?xml version="1.0" encoding="UTF-8"?>\n${error}\n`;
}

/** Returns the Authorization header for a V4 signature, as the OSS documentation describes it. */
export function signOssRequest(
  request: { readonly method: string; readonly path: string; readonly headers: IncomingMessage["headers"] },
  bucket: string,
  region: string,
  { AccessKeyId, AccessKeySecret }: Credentials,
): string {
  const { method, path, headers } = request;
  const lines = Object.keys(headers)
    .filter((name) => name === "content-type" || name === "content-md5" || name.startsWith("x-oss-"))
    .sort()
    .map((name) => `${name}:${String(headers[name]).trim()}\n`);
  const canonical = [method, `/${bucket}${path}`, "", lines.join(""), "", "UNSIGNED-PAYLOAD"].join("\n");

  const timestamp = String(headers["x-oss-date"]);
  const scope = `${timestamp.slice(0, 8)}/${region}/oss/aliyun_v4_request`;
  const text = ["OSS4-HMAC-SHA256", timestamp, scope, createHash("sha256").update(canonical).digest("hex")].join("\n");

  const hmac = (key: string | Buffer, value: string) => createHmac("sha256", key).update(value).digest();
  const key = scope.split("/").reduce<string | Buffer>(hmac, `aliyun_v4${AccessKeySecret}`);
  return `OSS4-HMAC-SHA256 Credential=${AccessKeyId}/${scope},Signature=${hmac(key, text).toString("hex")}`;
}
