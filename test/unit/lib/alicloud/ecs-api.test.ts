import "reflect-metadata"; // @peculiar/x509 needs this
import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { OpenApiUtil } from "@alicloud/openapi-core";
import * as x509 from "@peculiar/x509";
import { webcrypto } from "crypto";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { createServer as createHttpServer, IncomingMessage, Server as HttpServer } from "http";
import { createServer, Server } from "https";
import { AddressInfo, connect as connectTo, Socket } from "net";
import { tmpdir } from "os";
import { join } from "path";
import { pipeline } from "stream";
import * as pulumi from "@pulumi/pulumi";
import { Cloud, MustBeStoppedError } from "../../../../lib/alicloud/cloud";
import { ecsApi } from "../../../../lib/alicloud/ecs-api";
import { getEcsEndpoint, getRetryWindowMs } from "../../../../lib/alicloud/ecs-client";
import { createEcsTransport } from "../../../../components/ecs/transport";
import { NonRetryableError } from "../../../../lib/transport/transport";
import { Command, renderInstanceCommand } from "../../../../lib/consul/commands";
import { loadCloudConfig } from "../../../../settings";

type Call = Record<string, string>;

const hello: Command = [{ script: "instance/transfer-leadership.sh", args: ["it's $HOME"] }];
type Answer = readonly [status: number, body: object];

/** Restores in place. If process.env were replaced, os.homedir() would no longer see changes to HOME. */
function restoreEnv(snapshot: NodeJS.ProcessEnv): void {
  for (const name of Object.keys(process.env)) {
    if (!(name in snapshot)) Reflect.deleteProperty(process.env, name);
  }
  Object.assign(process.env, snapshot);
}

/** A response that is valid both for a credentials URI and for CloudSSO. */
function temporaryCredentials(): string {
  const Expiration = `${new Date(Date.now() + 3_600_000).toISOString().slice(0, 19)}Z`;
  const credentials = { AccessKeyId: "temporary-key", AccessKeySecret: "secret", SecurityToken: "session", Expiration };
  return JSON.stringify({ ...credentials, CloudCredential: credentials });
}

/** The real SDK against an API on this machine. The SDK finds the API by the variables that the provider reads. */
describe("commands through Cloud Assistant", () => {
  let server: Server;
  let directory: string;
  let calls: Call[];
  let answers: Record<string, (call: Call, n: number) => Answer>;
  const saved = { ...process.env };

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), "consul-cloud-"));
    const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
    const keys = await webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
    const certificate = await x509.X509CertificateGenerator.createSelfSigned({
      name: "CN=simulated",
      keys,
      signingAlgorithm: algorithm,
      extensions: [
        new x509.SubjectAlternativeNameExtension([
          { type: "ip", value: "127.0.0.1" },
          { type: "dns", value: "localhost" },
        ]),
      ],
    });
    const cert = certificate.toString("pem");
    const key = x509.PemConverter.encode(await webcrypto.subtle.exportKey("pkcs8", keys.privateKey), "PRIVATE KEY");
    server = createServer({ key, cert }, (request, response) => {
      let body = "";
      request.on("data", (chunk) => (body += String(chunk)));
      request.on("end", () => {
        if (request.url === "/cloud-credentials") return void response.end(temporaryCredentials());
        const query = new URL(request.url ?? "", "https://simulated").searchParams;
        const call = Object.fromEntries([...query, ...new URLSearchParams(body)]);
        calls.push(call);
        const earlier = calls.filter(({ Action }) => Action === call.Action).length - 1;
        const version = call.Action?.startsWith("AssumeRole") ? "2015-04-01" : "2014-05-26";
        const known = request.method === "POST" && call.Version === version ? answers[call.Action ?? ""] : undefined;
        const [status, answer] = known?.(call, earlier) ?? [404, { Code: "InvalidAction" }];
        if (status === 0) return void request.socket.destroy();
        response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(answer));
      });
    });
    await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening));
    writeFileSync(join(directory, "ca.pem"), cert);
    Object.assign(process.env, {
      SSL_CERT_FILE: join(directory, "ca.pem"),
      // If a test falls through to the default credential chain, it must not query the instance metadata service.
      ALIBABA_CLOUD_ECS_METADATA_DISABLED: "true",
      ALIBABA_CLOUD_ENDPOINT_ECS: `127.0.0.1:${(server.address() as AddressInfo).port}`,
      ALICLOUD_ACCESS_KEY: "key-id",
      ALICLOUD_SECRET_KEY: "key-secret",
    });
  });
  after(() => {
    restoreEnv(saved);
    server.closeAllConnections();
    server.close();
    rmSync(directory, { recursive: true });
  });

  beforeEach(() => {
    calls = [];
    answers = {
      DescribeCloudAssistantStatus: () => [200, agents("i-1", "i-2")],
      RunCommand: () => [200, { InvokeId: "t-1" }],
      DescribeInvocationResults: () => [200, results(done("i-1", "one\n"), done("i-2", "two\n"))],
    };
  });

  function agents(...ready: string[]) {
    const of = (id: string) => ({ InstanceId: id, CloudAssistantStatus: String(ready.includes(id)) });
    return { InstanceCloudAssistantStatusSet: { InstanceCloudAssistantStatus: ["i-1", "i-2"].map(of) } };
  }
  function done(InstanceId: string, output: string, InvocationStatus = "Success", more: object = { ExitCode: 0 }) {
    return { InstanceId, InvocationStatus, Output: Buffer.from(output).toString("base64"), ...more };
  }
  const results = (...of: object[]) => ({ Invocation: { InvocationResults: { InvocationResult: of } } });
  const actions = () => calls.map(({ Action }) => Action);

  function connect(): Cloud {
    pulumi.runtime.setAllConfig({ "alicloud:region": "cn-hangzhou" });
    return ecsApi(loadCloudConfig());
  }

  describe("with HTTPS_PROXY", () => {
    // The SDK's HTTP library. Other packages in the same process may use it too.
    const httpx = require("httpx") as { request: unknown };
    const originalRequest = httpx.request;

    let proxy: HttpServer;
    let tunnels: string[];
    let originalEnv: NodeJS.ProcessEnv;
    let apiHost: string;

    beforeEach(async () => {
      const { port } = server.address() as AddressInfo;
      tunnels = [];
      proxy = createHttpServer().on("connect", ({ url = "" }: IncomingMessage, client: Socket) => {
        tunnels.push(url);
        const upstream = connectTo(port, "127.0.0.1", () => {
          client.write("HTTP/1.1 200 Connection established\r\n\r\n");
          pipeline(client, upstream, client, () => undefined);
        });
      });
      await new Promise<void>((listening) => proxy.listen(0, "127.0.0.1", listening));

      originalEnv = { ...process.env };
      apiHost = `localhost:${port}`;
      process.env.ALIBABA_CLOUD_ENDPOINT_ECS = apiHost;
      process.env.HTTPS_PROXY = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
      for (const name of ["https_proxy", "no_proxy", "NO_PROXY"]) Reflect.deleteProperty(process.env, name);
    });
    afterEach(() => {
      restoreEnv(originalEnv);
      proxy.close();
    });

    it("sends every API request through the proxy, without patching httpx", async () => {
      await connect().run(["i-1", "i-2"], hello);
      deepEqual(tunnels, [apiHost, apiHost, apiHost]);
      equal(httpx.request, originalRequest);
    });

    it("connects directly to a host in NO_PROXY", async () => {
      process.env.NO_PROXY = "localhost";
      await connect().run(["i-1", "i-2"], hello);
      equal(calls.length, 3);
      deepEqual(tunnels, []);
    });

    /** Runs a command with credentials from a source that the credentials library queries itself. */
    async function expectProxiedCredentials(source: Record<string, string>): Promise<void> {
      delete process.env.ALICLOUD_ACCESS_KEY;
      delete process.env.ALICLOUD_SECRET_KEY;
      Object.assign(process.env, source);
      await connect().run(["i-1", "i-2"], hello);
      equal(calls[0]?.AccessKeyId, "temporary-key");
      equal(tunnels.length, calls.length + 1);
      equal(httpx.request, originalRequest);
    }

    it("fetches a credentials URI through the proxy", async () => {
      await expectProxiedCredentials({ ALICLOUD_CREDENTIALS_URI: `https://${apiHost}/cloud-credentials` });
    });

    it("fetches the credentials of a CloudSSO profile through the proxy", async () => {
      const file = join(directory, "sso.json");
      const profile = {
        name: "sso",
        mode: "CloudSSO",
        cloud_sso_sign_in_url: `https://${apiHost}/login`,
        cloud_sso_account_id: "1",
        cloud_sso_access_config: "ac-1",
        access_token: "sso-token",
        cloud_sso_access_token_expire: Math.floor(Date.now() / 1000) + 3600,
      };
      writeFileSync(file, JSON.stringify({ profiles: [profile] }));
      await expectProxiedCredentials({ ALIBABA_CLOUD_CREDENTIALS_FILE: file, ALICLOUD_PROFILE: "sso" });
    });
  });

  it("signs the parameters that the API receives", async () => {
    await connect().run(["i-1", "i-2"], hello);
    equal(calls.length, 3);
    for (const { Signature, ...signed } of calls) {
      equal(Signature, OpenApiUtil.getRPCSignature(signed, "POST", "key-secret"));
    }
  });

  it("sends a command to the machines whose agents are there and fetches what it printed", async () => {
    const outcomes = await connect().run(["i-1", "i-2"], hello);
    deepEqual(Object.fromEntries(outcomes), { "i-1": { output: "one\n" }, "i-2": { output: "two\n" } });
    deepEqual(actions(), ["DescribeCloudAssistantStatus", "RunCommand", "DescribeInvocationResults"]);
    const [status, command, result] = calls;
    deepEqual([status?.["InstanceId.1"], status?.["InstanceId.2"]], ["i-1", "i-2"]);
    equal(Buffer.from(command?.CommandContent ?? "", "base64").toString(), renderInstanceCommand(hello));
    deepEqual(
      [command?.Type, command?.ContentEncoding, command?.["InstanceId.2"], command?.RegionId, command?.AccessKeyId],
      ["RunShellScript", "Base64", "i-2", "cn-hangzhou", "key-id"],
    );
    equal(result?.InvokeId, "t-1");
  });

  it("waits while it runs", async () => {
    answers.DescribeInvocationResults = (_, n) => [
      200,
      results(done("i-1", "one\n"), n < 2 ? done("i-2", "", "Running") : done("i-2", "two\n")),
    ];
    const outcomes = await connect().run(["i-1", "i-2"], hello);
    deepEqual(outcomes.get("i-2"), { output: "two\n" });
    equal(actions().filter((action) => action === "DescribeInvocationResults").length, 3);
  });

  it("says which machine's agent is not there, and asks the others", async () => {
    answers.DescribeCloudAssistantStatus = () => [200, agents("i-2")];
    answers.DescribeInvocationResults = () => [200, results(done("i-2", "two\n"))];
    const outcomes = await connect().run(["i-1", "i-2"], hello);
    deepEqual(outcomes.get("i-1"), { problem: "the Cloud Assistant agent is not online" });
    deepEqual(outcomes.get("i-2"), { output: "two\n" });
    equal(calls[1]?.["InstanceId.2"], undefined);
    answers.DescribeCloudAssistantStatus = () => [200, agents()];
    calls.length = 0;
    equal((await connect().run(["i-1"], hello)).size, 1);
    deepEqual(actions(), ["DescribeCloudAssistantStatus"]);
  });

  it("says what helps where no server of a deployment takes commands", async () => {
    const way = createEcsTransport({
      cloud: connect(),
      servers: ["one", "two"],
      vpcId: "vpc-1",
      tag: { key: "a", value: "b" },
    });
    const machines = ["i-1", "i-2"].map((id) => ({ id, name: id, status: "Running" }));
    const problems = async () =>
      [...(await way.run(machines, hello)).values()].map((outcome) => ("problem" in outcome ? outcome.problem : ""));
    answers.DescribeCloudAssistantStatus = () => [200, agents()];
    const [first = "", second] = await problems();
    match(first, /^the Cloud Assistant agent is not online; .* set consul:servers\.metadataTokens to optional$/);
    equal(second, "the Cloud Assistant agent is not online");
    answers.DescribeCloudAssistantStatus = () => [200, agents("i-2")];
    answers.DescribeInvocationResults = () => [200, results(done("i-2", "two\n"))];
    deepEqual(await problems(), ["the Cloud Assistant agent is not online", ""]);
  });

  it("says why a command failed", async () => {
    answers.DescribeInvocationResults = () => [
      200,
      results(
        done("i-1", "first\nkeyring: no\n", "Failed", { ExitCode: 1 }),
        done("i-2", "", "Timeout", { ErrorCode: "ClientNotResponse", ErrorInfo: "no answer" }),
      ),
    ];
    const outcomes = await connect().run(["i-1", "i-2"], hello);
    deepEqual(Object.fromEntries(outcomes), {
      "i-1": { problem: "the command ended with status Failed (exit code 1): keyring: no", ran: true },
      "i-2": { problem: "the command ended with status Timeout: ClientNotResponse, no answer" },
    });
  });

  it("tries again what is throttled or does not come through, and gives up in the end", async () => {
    answers.RunCommand = (_, n) =>
      n === 0
        ? [400, { Code: "Throttling.User", Message: "Request was denied due to user flow control." }]
        : n === 1
          ? [503, { Code: "ServiceUnavailable", Message: "busy" }]
          : n === 2
            ? [0, {}]
            : [200, { InvokeId: "t-1" }];
    equal((await connect().run(["i-1", "i-2"], hello)).size, 2);
    const tries = calls.filter(({ Action }) => Action === "RunCommand");
    equal(tries.length, 4);
    const tokens = new Set(tries.map(({ ClientToken }) => ClientToken));
    ok(tokens.size === 1 && !tokens.has(undefined), "a command whose answer was lost would run twice");
    await connect().run(["i-1", "i-2"], hello);
    ok(
      !tokens.has(calls.findLast(({ Action }) => Action === "RunCommand")?.ClientToken),
      "another command has its own",
    );
  });

  for (const code of ["IncorrectInstanceStatus.Initializing", "InvalidOperation.Conflict"]) {
    it(`asks a machine again that answers ${code}`, async () => {
      const answer = (_: Call, n: number): Answer => (n < 1 ? [403, { Code: code, Message: "not now" }] : [200, {}]);
      Object.assign(answers, { StartInstance: answer, StopInstance: answer, RebootInstance: answer });
      const cloud = connect();
      for (const action of ["stop", "start", "reboot"] as const) await cloud.power("i-1", action);
      for (const action of ["StopInstance", "StartInstance", "RebootInstance"]) {
        equal(actions().filter((other) => other === action).length, 2, action);
      }
    });
  }

  it("is content with a machine that has stopped already, and not with one that cannot be rebooted", async () => {
    const refused = [403, { Code: "IncorrectInstanceStatus", Message: "not now" }] as const;
    Object.assign(answers, { StopInstance: () => refused, RebootInstance: () => refused });
    await connect().power("i-1", "stop");
    await rejects(connect().power("i-1", "reboot"), /IncorrectInstanceStatus .*not now/);
  });

  it("tries for minutes what is busy, for a minute what did not come through, and not what is refused for good", () => {
    const minutes = (code: string, statusCode?: number) => getRetryWindowMs({ code, statusCode, message: "" }) / 60_000;
    for (const code of ["InvalidOperation.Conflict", "OperationConflict", "LastTokenProcessing", "InstanceNotReady"]) {
      equal(minutes(code, 403), 5, code);
    }
    deepEqual([minutes("Throttling", 400), minutes("ServiceUnavailable", 503), minutes("ECONNRESET")], [1, 1, 1]);
    for (const code of ["InstanceLockedForSecurity", "InsufficientBalance", "Forbidden.RAM"]) {
      equal(minutes(code, 403), 0, code);
    }
  });

  it("does not repeat what is wrong for good, and says which permissions it needs", async () => {
    answers.RunCommand = () => [403, { Code: "Forbidden.RAM", Message: "not authorized" }];
    await rejects(connect().run(["i-1"], hello), (error) => {
      ok(error instanceof NonRetryableError);
      match(
        error.message,
        /^ECS API access denied: Forbidden.RAM, .*not authorized.*; the credentials need ecs:DescribeInstances, .*ecs:RunCommand/,
      );
      return true;
    });
    answers.RunCommand = () => [404, { Code: "InvalidInstance.NotFound", Message: "gone" }];
    await rejects(connect().run(["i-1"], hello), /^Error: ECS API request failed: InvalidInstance.NotFound .*gone/);
    answers.RunCommand = () => [403, { Code: "InstanceLockedForSecurity", Message: "locked" }];
    await rejects(connect().run(["i-1"], hello), /^Error: ECS API request failed: InstanceLockedForSecurity .*locked/);
    equal(actions().filter((action) => action === "RunCommand").length, 3);
  });

  describe("has the credentials that the provider has", () => {
    const role = "acs:ram::1:role/ci";
    const ops = { name: "ops", mode: "AK", access_key_id: "of-ops", access_key_secret: "secret", region_id: "r" };
    const roleOps = { ...ops, name: "role-ops", mode: "RamRoleArn", ram_role_arn: role };
    const chained = { name: "chained", mode: "External", process_command: "cat external.json" };
    let before: NodeJS.ProcessEnv;

    beforeEach(() => {
      before = { ...process.env };
      const file = (name: string, content: object) => writeFileSync(join(directory, name), JSON.stringify(content));
      mkdirSync(join(directory, ".aliyun"), { recursive: true });
      file(".aliyun/config.json", { current: "other", profiles: [ops, roleOps] });
      const external = { mode: "AK", access_key_id: "of-program", access_key_secret: "secret" };
      file("external.json", external);
      chained.process_command = `cat ${join(directory, "external.json")}`;
      file("shared.json", { profiles: [{ ...ops, access_key_id: "of-shared" }, chained] });
      writeFileSync(join(directory, "token"), "id-token");
      process.env.HOME = directory;
      delete process.env.ALICLOUD_ACCESS_KEY;
      delete process.env.ALICLOUD_SECRET_KEY;
      answers.AssumeRole = answers.AssumeRoleWithOIDC = () => [
        200,
        {
          Credentials: {
            AccessKeyId: "of-role",
            AccessKeySecret: "secret",
            SecurityToken: "session",
            Expiration: new Date(Date.now() + 3_600_000).toISOString(),
          },
        },
      ];
    });
    afterEach(() => {
      restoreEnv(before);
    });

    /** What RunCommand, and the call for a role before, are signed with. */
    async function used(config: Record<string, string>, environment: Record<string, string> = {}) {
      Object.assign(process.env, environment);
      const endpoint = String(process.env.ALIBABA_CLOUD_ENDPOINT_ECS);
      const all = Object.entries({ endpoints: JSON.stringify([{ ecs: endpoint, sts: endpoint }]), ...config });
      pulumi.runtime.setAllConfig(Object.fromEntries(all.map(([key, value]) => [`alicloud:${key}`, value])));
      await ecsApi(loadCloudConfig()).run(["i-1"], hello);
      const { AccessKeyId, SecurityToken } = calls.find(({ Action }) => Action === "RunCommand") ?? {};
      return [AccessKeyId, SecurityToken, calls.find(({ Action }) => Action?.startsWith("AssumeRole"))] as const;
    }
    const keys = { ALICLOUD_ACCESS_KEY: "key-id", ALICLOUD_SECRET_KEY: "key-secret" };

    it("of a profile, in the CLI's file or in another", async () => {
      equal((await used({ profile: "ops" }))[0], "of-ops");
      calls = [];
      equal((await used({ profile: "ops", sharedCredentialsFile: join(directory, "shared.json") }))[0], "of-shared");
    });

    it("of a profile that runs a program for them", async () => {
      const file = { ALIBABA_CLOUD_CREDENTIALS_FILE: join(directory, "shared.json"), ALICLOUD_PROFILE: "chained" };
      equal((await used({}, file))[0], "of-program");
    });

    it("of a role that is taken with keys, or with a profile", async () => {
      const assumeRole = JSON.stringify({ roleArn: role, externalId: "partner", sessionExpiration: 900 });
      for (const [config, environment, own] of [
        [{}, keys, "key-id"],
        [{ profile: "ops" }, {}, "of-ops"],
      ] as const) {
        calls = [];
        const [id, token, call] = await used({ ...config, assumeRole }, environment);
        deepEqual([id, token, call?.AccessKeyId], ["of-role", "session", own]);
        deepEqual([call?.RoleArn, call?.ExternalId, call?.DurationSeconds], [role, "partner", "900"]);
        delete process.env.ALICLOUD_ACCESS_KEY;
      }
    });

    it("of a role that a profile names, or the environment", async () => {
      equal((await used({ profile: "role-ops" }))[2]?.RoleArn, role);
      calls = [];
      const [id, , call] = await used({ assumeRole: "{}" }, { ...keys, ALIBABA_CLOUD_ROLE_ARN: "acs:ram::1:role/env" });
      deepEqual([id, call?.RoleArn], ["of-role", "acs:ram::1:role/env"]);
    });

    it("of a role that a token of an identity provider gives", async () => {
      const oidc = { roleArn: role, oidcProviderArn: "acs:ram::1:oidc-provider/ci" };
      const file = { ALIBABA_CLOUD_OIDC_TOKEN_FILE: join(directory, "token") };
      const [id, , call] = await used({ assumeRoleWithOidc: JSON.stringify(oidc) }, file);
      deepEqual([id, call?.RoleArn, call?.OIDCToken, call?.AccessKeyId], ["of-role", role, "id-token", undefined]);
      calls = [];
      const given = JSON.stringify({ ...oidc, oidcToken: "given" });
      equal((await used({ assumeRoleWithOidc: given }))[2]?.OIDCToken, "given");
    });

    it("of a URL", async () => {
      const answer = { Code: "Success", AccessKeyId: "of-url", AccessKeySecret: "secret", SecurityToken: "session" };
      const Expiration = new Date(Date.now() + 3_600_000).toISOString();
      const plain = createHttpServer((_, response) => response.end(JSON.stringify({ ...answer, Expiration })));
      await new Promise<void>((listening) => plain.listen(0, "127.0.0.1", listening));
      try {
        const url = `http://127.0.0.1:${(plain.address() as AddressInfo).port}/`;
        deepEqual((await used({}, { ALICLOUD_CREDENTIALS_URI: url })).slice(0, 2), ["of-url", "session"]);
      } finally {
        plain.closeAllConnections();
        plain.close();
      }
    });

    it("or says which role the cloud gives none for", async () => {
      answers.AssumeRole = () => [403, { Code: "NoPermission", Message: "not authorized" }];
      await rejects(used({ assumeRole: JSON.stringify({ roleArn: role }) }, keys), (error: Error) => {
        ok(error instanceof NonRetryableError);
        match(error.message, /^failed to assume role acs:ram::1:role\/ci: NoPermission/);
        return true;
      });
    });
  });

  it("stores user data of a machine that runs, and says where it has to be stopped for that", async () => {
    answers.ModifyInstanceAttribute = (_, n) =>
      n === 0 ? [200, {}] : [403, { Code: "IncorrectInstanceStatus", Message: "not in this status" }];
    await connect().storeUserData("i-1", "dGV4dA==");
    deepEqual([calls[0]?.InstanceId, calls[0]?.UserData], ["i-1", "dGV4dA=="]);
    await rejects(connect().storeUserData("i-1", "dGV4dA=="), MustBeStoppedError);
    answers.StopInstance = () => [200, {}];
    await connect().power("i-1", "stop");
    deepEqual([calls.at(-1)?.InstanceId, calls.at(-1)?.StoppedMode], ["i-1", "KeepCharging"]);
  });

  it("finds machines by VPC and tag", async () => {
    const Instance = [{ InstanceId: "i-1", InstanceName: "consul-1", Status: "Stopped", VpcAttributes: {} }];
    answers.DescribeInstances = () => [200, { Instances: { Instance } }];
    deepEqual(await connect().machines("vpc-1", { key: "consul-datacenter", value: "dc1" }), [
      { id: "i-1", name: "consul-1", status: "Stopped" },
    ]);
    deepEqual(
      [calls[0]?.VpcId, calls[0]?.["Tag.1.Key"], calls[0]?.["Tag.1.Value"]],
      ["vpc-1", "consul-datacenter", "dc1"],
    );
  });

  it("finds the machines of every page", async () => {
    const pages = ["i-1", "i-2", "i-3"];
    answers.DescribeInstances = ({ NextToken = "0" }) => {
      const page = Number(NextToken);
      const Instance = [{ InstanceId: pages[page], InstanceName: "consul", Status: "Running" }];
      return [200, { Instances: { Instance }, NextToken: page + 1 < pages.length ? String(page + 1) : "" }];
    };
    const found = await connect().machines("vpc-1", { key: "consul-datacenter", value: "dc1" });
    deepEqual(
      found.map(({ id }) => id),
      pages,
    );
    deepEqual(
      calls.map(({ NextToken, VpcId }) => [NextToken, VpcId]),
      [undefined, "1", "2"].map((token) => [token, "vpc-1"]),
    );
  });
});

describe("where the cloud is found", () => {
  it("is the region's own host, and an older one for some regions", () => {
    deepEqual(["cn-beijing", "cn-hangzhou"].map(getEcsEndpoint), [
      "ecs.cn-beijing.aliyuncs.com",
      "ecs-cn-hangzhou.aliyuncs.com",
    ]);
  });

  const saved = { ...process.env };
  afterEach(() => {
    restoreEnv(saved);
    pulumi.runtime.setAllConfig({});
  });

  it("is the provider's configuration first, then its variables", () => {
    Object.assign(process.env, {
      ALICLOUD_REGION: "cn-shanghai",
      ALIBABA_CLOUD_ACCESS_KEY_ID: "from env",
      ECS_ENDPOINT: "h:1",
    });
    pulumi.runtime.setAllConfig({});
    deepEqual(
      [loadCloudConfig().region, loadCloudConfig().accessKey, loadCloudConfig().endpoint],
      ["cn-shanghai", "from env", "h:1"],
    );
    pulumi.runtime.setAllConfig({
      "alicloud:region": "cn-hangzhou",
      "alicloud:accessKey": "from config",
      "alicloud:endpoints": '[{"vpc":"v:1","ecs":"e:2"}]',
      "alicloud:assumeRole": '{"roleArn":"acs:ram::1:role/ci"}',
    });
    deepEqual(
      [
        loadCloudConfig().region,
        loadCloudConfig().accessKey,
        loadCloudConfig().endpoint,
        loadCloudConfig().assumeRole?.roleArn,
      ],
      ["cn-hangzhou", "from config", "e:2", "acs:ram::1:role/ci"],
    );
  });
});
