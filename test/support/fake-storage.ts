import { createHash, createHmac, KeyObject, verify } from "crypto";
import { IncomingMessage } from "http";
import { createServer, Server } from "https";
import { AddressInfo } from "net";
import { generatePrivateKey, issueSelfSignedCert } from "../../cli/local-cluster/certificates";

/** A RAM policy document: either a role's trust policy or its permissions. */
export interface RamDocument {
  readonly Statement: readonly {
    readonly Action: string | readonly string[];
    readonly Effect: string;
    readonly Principal?: { readonly Federated?: readonly string[] };
    readonly Resource?: readonly string[];
    readonly Condition?: { readonly StringEquals?: Readonly<Record<string, string | readonly string[]>> };
  }[];
}

export interface StorageArgs {
  /** The RAM role that a pod's service account may assume. */
  readonly role: { readonly arn: string; readonly trust: RamDocument; readonly policy: RamDocument };
  /** The OIDC provider in RAM: its ARN, its issuer, and the public key that verifies the issuer's tokens. */
  readonly provider: { readonly arn: string; readonly issuer: string; readonly key: KeyObject };
  readonly bucket: string;
  readonly region: string;
}

type FakeResponse = [status: number, body: string];

/** Returns an error response that replaces the real one, or undefined. `count` numbers a service's requests from 1. */
export type FailureInjector = (service: "sts" | "oss", count: number) => FakeResponse | undefined;

const credentials = {
  AccessKeyId: "STS.exampleid",
  AccessKeySecret: "example+/secret=",
  SecurityToken: "example/token+=",
};

/**
 * A fake of STS, OSS and the instance metadata service on one local TLS port. It follows the vendor's documentation and
 * shares no code with the upload script under test.
 */
export class FakeStorage {
  static readonly credentials = credentials;
  /** The uploaded objects, by key. */
  readonly stored = new Map<string, Buffer>();
  injectFailure: FailureInjector = () => undefined;
  /** The number of requests that each service has received. */
  requestCounts = { sts: 0, oss: 0 };

  private constructor(
    private readonly args: StorageArgs,
    private readonly server: Server,
    readonly caCertificate: string,
  ) {
    server.on("request", (request: IncomingMessage, response) => {
      const chunks: Buffer[] = [];
      request.on("data", (chunk: Buffer) => chunks.push(chunk));
      request.on("end", () => {
        const [status, body] = this.respond(request, Buffer.concat(chunks));
        response.writeHead(status).end(body);
      });
    });
  }

  static async start(args: StorageArgs): Promise<FakeStorage> {
    const key = String(generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" }).outputs.privateKeyPem);
    const { outputs } = await issueSelfSignedCert(
      {
        privateKeyPem: key,
        subject: { commonName: "fake storage" },
        ipAddresses: ["127.0.0.1"],
        allowedUses: ["digital_signature", "server_auth"],
        validityPeriodHours: 1,
      },
      new Date(),
    );

    const cert = String(outputs.certPem);
    const server = createServer({ key, cert });
    await new Promise<void>((done) => server.listen(0, "127.0.0.1", done));
    return new FakeStorage(args, server, cert);
  }

  get host(): string {
    return `127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  reset(): void {
    this.stored.clear();
    this.requestCounts = { sts: 0, oss: 0 };
    this.injectFailure = () => undefined;
  }

  stop(): void {
    this.server.closeAllConnections();
    this.server.close();
  }

  private respond(request: IncomingMessage, body: Buffer): FakeResponse {
    if (request.url?.startsWith("/latest/")) return this.handleMetadata(request);

    const service = request.method === "POST" ? "sts" : "oss";
    this.requestCounts[service] += 1;

    const failure = this.injectFailure(service, this.requestCounts[service]);
    if (failure) return failure;
    return service === "sts" ? this.handleSts(request, body) : this.handleOss(request, body);
  }

  /** Serves the instance role's credentials. Every request needs a metadata token. */
  private handleMetadata({ method, url = "", headers }: IncomingMessage): FakeResponse {
    if (url === "/latest/api/token") {
      return method === "PUT" && headers["x-aliyun-ecs-metadata-token-ttl-seconds"] ? [200, "a token"] : [405, ""];
    }
    if (headers["x-aliyun-ecs-metadata-token"] !== "a token") return [403, ""];

    const roles = "/latest/meta-data/ram/security-credentials/";
    const bodies: Readonly<Record<string, string>> = {
      "/latest/meta-data/region-id": this.args.region,
      [roles]: "consul-servers",
      [`${roles}consul-servers`]: JSON.stringify({ ...credentials, Code: "Success" }, null, 2).replaceAll('":', '" :'),
    };
    const body = bodies[url];
    return body === undefined ? [404, ""] : [200, body];
  }

  /** Implements AssumeRoleWithOIDC, which checks the token against the role's trust policy. */
  private handleSts({ url = "" }: IncomingMessage, body: Buffer): FakeResponse {
    const fail = (Code: string, Message: string): FakeResponse => [
      400,
      JSON.stringify({ RequestId: "1", Code, Message }),
    ];

    const query = new URL(url, "https://sts").searchParams;
    const form = new URLSearchParams(body.toString());
    const { Action, Version, Format, Timestamp = "", SignatureNonce } = Object.fromEntries(query);
    if (Action !== "AssumeRoleWithOIDC" || Version !== "2015-04-01" || Format !== "JSON" || !SignatureNonce) {
      return fail("InvalidParameter", url);
    }

    const isWellFormed = /^\d{4}(-\d\d){2}T\d\d(:\d\d){2}Z$/.test(Timestamp);
    const isSkewed = Math.abs(Date.parse(Timestamp) - Date.now()) > 900_000;
    if (!isWellFormed || isSkewed) return fail("IllegalTimestamp", Timestamp);

    const { role, provider } = this.args;
    if (form.get("RoleArn") !== role.arn) return fail("EntityNotExist.Role", form.get("RoleArn") ?? "");
    if (!/^[\w.@-]{2,64}$/.test(form.get("RoleSessionName") ?? "")) return fail("InvalidParameter.RoleSessionName", "");
    if (form.get("OIDCProviderArn") !== provider.arn) return fail("EntityNotExist.OIDCProvider", "");

    const claims = verifyJwt(form.get("OIDCToken") ?? "", provider.key);
    if (claims?.iss !== provider.issuer || (claims.exp ?? 0) * 1000 < Date.now()) {
      return fail("AuthenticationFail.OIDCToken.Invalid", "This JWT is invalid");
    }
    if (!isTrusted(role.trust, provider.arn, claims)) {
      return fail("AuthenticationFail.NoPermission", "denied by the trust policy");
    }

    const expiration = new Date(Date.now() + 3_600_000).toISOString();
    return [200, JSON.stringify({ RequestId: "1", Credentials: { ...credentials, Expiration: expiration } })];
  }

  /** Implements PutObject with a V4 signature. */
  private handleOss(request: IncomingMessage, body: Buffer): FakeResponse {
    const fail = (status: number, code: string): FakeResponse => [
      status,
      `<?xml version="1.0" encoding="UTF-8"?>\n<Error>\n  <Code>${code}</Code>\n  <Message>no</Message>\n</Error>\n`,
    ];

    const { headers, method = "", url = "" } = request;
    const { role, bucket, region } = this.args;
    if (method !== "PUT") return fail(405, "MethodNotAllowed");

    const expectedAuthorization = signOssRequest({ method, path: url, headers }, bucket, region, credentials);
    if (headers.authorization !== expectedAuthorization) return fail(403, "SignatureDoesNotMatch");
    if (headers["x-oss-security-token"] !== credentials.SecurityToken) return fail(403, "InvalidSecurityToken");
    if (headers["content-encoding"] !== undefined || headers["transfer-encoding"] !== undefined) {
      return fail(400, "chunked");
    }

    const digest = createHash("md5").update(body).digest("base64");
    if (headers["content-md5"] !== digest) return fail(400, "InvalidDigest");

    const object = `acs:oss:*:*:${bucket}${url}`;
    const isAllowed = role.policy.Statement.some(
      ({ Effect, Action, Resource = [] }) =>
        Effect === "Allow" &&
        [Action].flat().includes("oss:PutObject") &&
        Resource.some((resource) => resource.endsWith("/*") && object.startsWith(resource.slice(0, -1))),
    );
    if (!isAllowed) return fail(403, "AccessDenied");

    this.stored.set(url.slice(1), body);
    return [200, ""];
  }
}

interface Claims {
  readonly iss?: string;
  readonly sub?: string;
  readonly aud?: string | readonly string[];
  readonly exp?: number;
}

/** Returns the claims of a JWT, or undefined if it is not signed with this key. */
function verifyJwt(token: string, key: KeyObject): Claims | undefined {
  const [header = "", payload = "", signature = ""] = token.split(".");
  if (!verify("sha256", Buffer.from(`${header}.${payload}`), key, Buffer.from(signature, "base64url"))) {
    return undefined;
  }
  return JSON.parse(Buffer.from(payload, "base64url").toString()) as Claims;
}

/** Whether a trust policy allows a token with these claims to assume the role. */
function isTrusted({ Statement }: RamDocument, provider: string, { iss, sub, aud }: Claims): boolean {
  const claims: Readonly<Record<string, readonly (string | undefined)[]>> = {
    "oidc:iss": [iss],
    "oidc:sub": [sub],
    "oidc:aud": [aud].flat(),
  };
  return Statement.some(({ Effect, Action, Principal, Condition }) => {
    const conditions = Object.entries(Condition?.StringEquals ?? {});
    return (
      Effect === "Allow" &&
      Action === "sts:AssumeRole" &&
      (Principal?.Federated ?? []).includes(provider) &&
      conditions.every(([key, value]) => [value].flat().some((allowed) => claims[key]?.includes(allowed)))
    );
  });
}

/** Returns the Authorization header for a V4 signature, as the OSS documentation describes it. */
export function signOssRequest(
  request: { readonly method: string; readonly path: string; readonly headers: IncomingMessage["headers"] },
  bucket: string,
  region: string,
  { AccessKeyId, AccessKeySecret }: { readonly AccessKeyId: string; readonly AccessKeySecret: string },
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
