import { KeyObject, verify } from "crypto";
import { IncomingMessage, ServerResponse } from "http";
import { createServer, Server } from "https";
import { AddressInfo } from "net";
import { buffer } from "stream/consumers";
import { createCertificate } from "../alicloud/certificate";
import { FakeBucket, formatOssError } from "./bucket";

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
 * A bucket behind a RAM role, with fakes of STS and the instance metadata service that issue the role's credentials, on
 * one local TLS port. It follows the vendor's documentation and shares no code with the upload script under test.
 */
export class FakeStorage {
  static readonly credentials = credentials;
  injectFailure: FailureInjector = () => undefined;
  /** The number of requests that each service has received. */
  requestCounts = { sts: 0, oss: 0 };
  private readonly bucket: FakeBucket;

  private constructor(
    private readonly args: StorageArgs,
    private readonly server: Server,
    readonly caCertificate: string,
  ) {
    this.bucket = new FakeBucket({ bucket: args.bucket, region: args.region, credentials });
    server.on("request", (request, response) => void this.handle(request, response).catch(() => response.destroy()));
  }

  static async start(args: StorageArgs): Promise<FakeStorage> {
    const { key, cert } = await createCertificate();
    const server = createServer({ key, cert });
    await new Promise<void>((done) => server.listen(0, "127.0.0.1", done));
    return new FakeStorage(args, server, cert);
  }

  get host(): string {
    return `127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  /** The uploaded objects, by key. */
  get stored(): Map<string, Buffer> {
    return new Map([...this.bucket.objects].map(([key, { body }]) => [key, body]));
  }

  reset(): void {
    this.bucket.objects.clear();
    this.requestCounts = { sts: 0, oss: 0 };
    this.injectFailure = () => undefined;
  }

  stop(): void {
    this.server.closeAllConnections();
    this.server.close();
  }

  private async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await buffer(request);
    const intercepted = this.intercept(request, body);
    if (intercepted) response.writeHead(intercepted[0]).end(intercepted[1]);
    else this.bucket.respond(request, body, response);
  }

  /** @returns undefined if the request goes on to the bucket */
  private intercept(request: IncomingMessage, body: Buffer): FakeResponse | undefined {
    if (request.url?.startsWith("/latest/")) return this.handleMetadata(request);

    const service = request.method === "POST" ? "sts" : "oss";
    this.requestCounts[service] += 1;

    const failure = this.injectFailure(service, this.requestCounts[service]);
    if (failure) return failure;
    return service === "sts" ? this.handleSts(request, body) : this.checkUpload(request);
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

  /** Rejects everything but a plain upload with a checksum that the role's policy allows. */
  private checkUpload({ headers, method, url = "" }: IncomingMessage): FakeResponse | undefined {
    const { role, bucket } = this.args;
    if (method !== "PUT") return [405, formatOssError("MethodNotAllowed")];
    if (headers["content-md5"] === undefined) return [400, formatOssError("InvalidDigest")];
    if (headers["content-encoding"] !== undefined || headers["transfer-encoding"] !== undefined) {
      return [400, formatOssError("chunked")];
    }

    const object = `acs:oss:*:*:${bucket}${url}`;
    const isAllowed = role.policy.Statement.some(
      ({ Effect, Action, Resource = [] }) =>
        Effect === "Allow" &&
        [Action].flat().includes("oss:PutObject") &&
        Resource.some((resource) => resource.endsWith("/*") && object.startsWith(resource.slice(0, -1))),
    );
    return isAllowed ? undefined : [403, formatOssError("AccessDenied")];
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
