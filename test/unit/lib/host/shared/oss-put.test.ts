import { deepEqual, equal, match, ok } from "assert/strict";
import { execFile, spawnSync } from "child_process";
import { createHash, generateKeyPairSync, KeyObject, sign } from "crypto";
import { mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "fs";
import { join } from "path";
import { buildRrsaTrustStatement } from "../../../../../components/snapshots/bucket";
import { readScript } from "../../../../../lib/consul/scripts";
import { faketimeEnvironment } from "../../../../support/runner/clock";
import { signOssRequest } from "../../../../support/fakes/bucket";
import { FakeStorage } from "../../../../support/fakes/storage";
import { useTempDir } from "../../../../support/runner/temp-dir";

const providerArn = "acs:ram::1234567890123456:oidc-provider/ack-rrsa-c1111111111111111111111111111111";
const issuerUrl = "https://oidc-ack-cn-hangzhou.oss-cn-hangzhou.aliyuncs.com/c1111111111111111111111111111111";
const roleArn = "acs:ram::1234567890123456:role/consul-dc1-snapshot-pod";
const account = { namespace: "consul", name: "consul-snapshot" };
const name = "20261121T090000Z-consul-snapshot-1.snap";

const which = (program: string) => spawnSync("which", [program], { encoding: "utf8" }).stdout.trim();

/** A projected service account token, as the API server issues it. */
function issueToken(key: KeyObject, claims: object = {}): string {
  const payload = {
    iss: issuerUrl,
    sub: "system:serviceaccount:consul:consul-snapshot",
    aud: ["sts.aliyuncs.com"],
    exp: Math.floor(Date.now() / 1000) + 3600,
    ...claims,
  };
  const text = [{ alg: "RS256", kid: "one" }, payload].map((part) =>
    Buffer.from(JSON.stringify(part)).toString("base64url"),
  );
  return [...text, sign("sha256", Buffer.from(text.join(".")), key).toString("base64url")].join(".");
}

describe("oss-put.sh", () => {
  const issuer = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const content = Buffer.alloc(3_000_000, "consul");
  const directory = useTempDir();
  let cloud: FakeStorage;

  before(async () => {
    const Statement = [buildRrsaTrustStatement({ providerArn, issuerUrl }, account)];
    const allowUpload = { Action: ["oss:PutObject"], Effect: "Allow", Resource: ["acs:oss:*:*:ops-backups/dev/*"] };
    cloud = await FakeStorage.start({
      role: { arn: roleArn, trust: { Statement }, policy: { Statement: [allowUpload] } },
      provider: { arn: providerArn, issuer: issuerUrl, key: issuer.publicKey },
      bucket: "ops-backups",
      region: "cn-hangzhou",
    });
    writeFileSync(join(directory, "oss-put.sh"), readScript("host/shared/oss-put.sh"));
    writeFileSync(join(directory, "a.snap"), content);
    writeFileSync(join(directory, "ca.pem"), cloud.caCertificate);
  });

  beforeEach(() => {
    cloud.reset();
    writeFileSync(join(directory, "token"), issueToken(issuer.privateKey));
  });

  after(() => {
    cloud.stop();
  });

  function upload(overrides: Record<string, string> = {}, prefix = "dev/"): Promise<{ code: number; error: string }> {
    const env = {
      ...faketimeEnvironment,
      PATH: process.env.PATH,
      ALIBABA_CLOUD_ROLE_ARN: roleArn,
      ALIBABA_CLOUD_OIDC_PROVIDER_ARN: providerArn,
      ALIBABA_CLOUD_OIDC_TOKEN_FILE: join(directory, "token"),
      ALIBABA_CLOUD_STS_ENDPOINT: cloud.host,
      OSS_ENDPOINT: cloud.host,
      OSS_REGION: "cn-hangzhou",
      CURL_CA_BUNDLE: join(directory, "ca.pem"),
      https_proxy: "http://127.0.0.1:1",
      ...overrides,
    };
    const args = [join(directory, "oss-put.sh"), "ops-backups", prefix, join(directory, "a.snap"), name, "12"];
    return new Promise((done) => {
      const child = execFile("sh", args, { env }, (_, __, error) => done({ code: child.exitCode ?? -1, error }));
    });
  }

  /** The environment on an instance, which has none of the RRSA variables. */
  const instanceEnvironment = () => ({
    METADATA_URL: `https://${cloud.host}`,
    ...Object.fromEntries(["ROLE_ARN", "OIDC_PROVIDER_ARN"].map((name) => [`ALIBABA_CLOUD_${name}`, ""])),
    OSS_REGION: "",
  });

  it("uploads from an instance with its RAM role", async () => {
    deepEqual(await upload(instanceEnvironment()), { code: 0, error: "" });
    ok(cloud.stored.get(`dev/${name}`)?.equals(content));
    equal(cloud.requestCounts.sts, 0);
  });

  it("reports the cause if the instance has no role", async () => {
    const { code, error } = await upload({ ...instanceEnvironment(), METADATA_URL: `https://${cloud.host}/latest` });
    equal(code, 1);
    match(error, /^consul-snapshot: cannot upload \S+\.snap to bucket ops-backups: metadata: status 40\d : \n$/);
  });

  it("uses the bucket's internal endpoint, from an instance and from a pod", async () => {
    // A fake curl that records each URL and sends nothing.
    const bin = mkdtempSync(join(directory, "bin-"));
    const curl = `#!/bin/sh
for last; do :; done
echo "$last" >>${bin}/urls
case $last in
  */region-id | */security-credentials/ | */api/token) printf 'cn-hangzhou 200' ;;
  *) printf '{"Credentials":{}} 200' ;;
esac
`;
    writeFileSync(join(bin, "curl"), curl, { mode: 0o755 });
    const PATH = `${bin}:${process.env.PATH ?? ""}`;
    for (const variables of [instanceEnvironment(), {}].map((base) => ({ ...base, OSS_ENDPOINT: "" }))) {
      deepEqual(await upload({ ...variables, PATH }), { code: 0, error: "" });
      const last = readFileSync(join(bin, "urls"), "utf8").trim().split("\n").at(-1);
      equal(last, `https://ops-backups.oss-cn-hangzhou-internal.aliyuncs.com/dev/${name}`);
    }
  });

  it("uploads from a pod with its service account's role, over TLS and bypassing any proxy", async () => {
    deepEqual(await upload(), { code: 0, error: "" });
    deepEqual([...cloud.stored.keys()], [`dev/${name}`]);
    ok(cloud.stored.get(`dev/${name}`)?.equals(content));
  });

  const invalidClaims = {
    "another audience, as for the API server": { aud: ["https://kubernetes.default.svc"] },
    "another service account": { sub: "system:serviceaccount:consul:default" },
    "the same name in another namespace": { sub: "system:serviceaccount:shop:consul-snapshot" },
    "another cluster": { iss: `${issuerUrl.slice(0, -1)}2` },
    "an expired token": { exp: Math.floor(Date.now() / 1000) - 60 },
  };
  it("is denied with any other identity", async () => {
    const attempts = Object.entries(invalidClaims).map(async ([identity, claims], i) => {
      const file = join(directory, `token-${i}`);
      writeFileSync(file, issueToken(issuer.privateKey, claims));
      const { code, error } = await upload({ ALIBABA_CLOUD_OIDC_TOKEN_FILE: file });
      equal(code, 1, identity);
      match(
        error,
        /^consul-snapshot: cannot upload \S+\.snap to bucket ops-backups: 127\S+: status 400 Auth\S+: \w.*\n$/,
        identity,
      );
      ok(!error.includes("eyJ"), "the token is not printed");
    });
    await Promise.all(attempts);
    equal(cloud.stored.size, 0);
    deepEqual(cloud.requestCounts, { sts: 3 * attempts.length, oss: 0 });
  });

  it("is denied outside the prefix", async () => {
    const { code, error } = await upload({}, "prod/");
    equal(code, 1);
    match(error, /: status 403 AccessDenied: rejected\n$/);
  });

  it("retries with new credentials after a transient STS or OSS error", async () => {
    cloud.injectFailure = (service, count) =>
      count === 1 ? [503, `<Code>Busy</Code><Message>${service}</Message>`] : undefined;
    equal((await upload()).code, 0);
    deepEqual(cloud.requestCounts, { sts: 3, oss: 2 });
  });

  it("reports the host and its error on one line, without credentials", async () => {
    cloud.injectFailure = (service) =>
      service === "oss" ? [403, "<Error>\n  <Code>AccessDenied</Code>\n</Error>"] : undefined;
    const { code, error } = await upload();
    equal(code, 1);
    match(error, /: 127\.0\.0\.1:\d+: status 403 AccessDenied: \n$/);
    for (const secret of Object.values(FakeStorage.credentials)) ok(!error.includes(secret), error);
  });

  it("reports an unreachable host, an untrusted certificate and a missing token", async () => {
    const [noHost, untrusted, noToken] = await Promise.all([
      upload({ OSS_ENDPOINT: "127.0.0.1:1" }),
      upload({ CURL_CA_BUNDLE: "/etc/hostname" }),
      upload({ ALIBABA_CLOUD_OIDC_TOKEN_FILE: "/nowhere" }),
    ]);
    match(noHost.error, /: 127\.0\.0\.1:1: curl: \(7\) .*\n$/);
    match(untrusted.error, /: curl: \((60|77)\) .*\n$/);
    match(noToken.error, /Couldn't read|Failed to open|JWT is invalid/);
    equal(cloud.stored.size, 0);
  });

  it("works with only the tools of the Consul image: BusyBox, curl and jq", async function () {
    const missing = ["busybox", "jq"].find((program) => which(program) === "");
    if (missing !== undefined) {
      console.log(`      skipped: ${missing} is not on PATH`);
      return this.skip();
    }
    // PATH holds only BusyBox applets, curl and jq.
    const bin = mkdtempSync(join(directory, "bin-"));
    for (const applet of ["sh", "sed", "cut", "tr", "date", "cat", "sha256sum", "md5sum", "base64", "od", "sleep"]) {
      writeFileSync(join(bin, applet), `#!${which("busybox")} sh\nexec ${which("busybox")} ${applet} "$@"\n`, {
        mode: 0o755,
      });
    }
    for (const program of ["curl", "jq"]) symlinkSync(which(program), join(bin, program));
    deepEqual(await upload({ PATH: bin }), { code: 0, error: "" });
    ok(cloud.stored.get(`dev/${name}`)?.equals(content));
  });

  it("shows no secret in an argument list", async () => {
    // Wrappers record the arguments of each program, then run the real one.
    const log = join(directory, "arguments");
    const programs = ["curl", "sed", "cut", "tr", "date", "cat", "sha256sum", "md5sum", "base64", "od"];
    const parsers = ["jq", "python3"].filter((program) => which(program) !== "");
    for (const program of [...programs, ...parsers]) {
      const recorder = `#!/bin/sh\necho ${program} "$@" >>${log}\nPATH=\${PATH#*:} exec ${program} "$@"\n`;
      writeFileSync(join(directory, program), recorder, { mode: 0o755 });
    }
    const PATH = `${directory}:${process.env.PATH ?? ""}`;
    for (const variables of [{}, instanceEnvironment()]) equal((await upload({ ...variables, PATH })).code, 0);
    const seen = readFileSync(log, "utf8");
    match(seen, /^curl .*-T \S+\/a\.snap/m);
    for (const secret of [...Object.values(FakeStorage.credentials), "eyJ"]) ok(!seen.includes(secret), secret);
  });
});

describe("the reference signature of these tests", () => {
  it("matches the Alibaba Cloud SDK", () => {
    const headers = {
      "content-md5": createHash("md5").update("hello world").digest("base64"),
      "content-type": "application/octet-stream",
      "x-oss-content-sha256": "UNSIGNED-PAYLOAD",
      "x-oss-date": "20261121T090000Z",
      "x-oss-security-token": "exampletoken",
    };
    const keys = { AccessKeyId: "STS.exampleid", AccessKeySecret: "examplesecret" };
    const path = "/consul/20261121T090000Z-consul-1.snap";
    const authorization = signOssRequest({ method: "PUT", path, headers }, "ops-backups", "cn-hangzhou", keys);
    // alibabacloud-oss-v2 1.4.1 produced this signature for the same request and timestamp.
    match(authorization, /Signature=7ba5d77bfc84658c7a9684e0efcc315a0ead9818763c7f8695ea48f4d28e5e3d$/);
  });
});
