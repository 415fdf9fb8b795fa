import { deepEqual, equal, ok, rejects } from "assert/strict";
import { execFile } from "child_process";
import dns from "dns";
import { once } from "events";
import { writeFileSync } from "fs";
import { join } from "path";
import { rootCertificates } from "tls";
import { promisify } from "util";
import { WebSocketServer } from "ws";
import { sendRequest as queryLegacyCluster } from "../../../../cli/http-api/http-client";
import { Bucket } from "../../../../cli/deployment/bucket";
import { openSession } from "../../../../cli/deployment/tunnels/cloud-assistant-session";
import { programDir } from "../../../../cli/project/paths";
import { reservePorts } from "../../../../cli/tools/ports";
import { downloadFile } from "../../../../cli/tools/release";
import { createCloudApi } from "../../../../lib/alicloud/api";
import { CloudConfig } from "../../../../lib/alicloud/config";
import { resolveCredentials } from "../../../../lib/alicloud/credentials";
import { connectToApi } from "../../../../lib/kubernetes/api";
import { sendRequest } from "../../../../lib/util/http";
import { readTrustedCas } from "../../../../lib/util/https-agent";
import { fetchJson } from "../../../../policy/forge";
import { createCertificate } from "../../../support/alicloud/certificate";
import { proxiedAddress, useProxy } from "../../../support/fakes/proxy";
import { useTempDir } from "../../../support/runner/temp-dir";

const cloud = { region: "cn-hangzhou", accessKey: "id", secretKey: "secret" };

/** Valid for a credentials URI and for CloudSSO. The other clients take any JSON. */
function formatCredentials(): string {
  const Expiration = `${new Date(Date.now() + 3_600_000).toISOString().slice(0, 19)}Z`;
  const keys = { AccessKeyId: "id", AccessKeySecret: "secret", SecurityToken: "token", Expiration };
  return JSON.stringify({ Code: "Success", ...keys, CloudCredential: keys });
}

function formatKubeconfig(host: string): string {
  return JSON.stringify({
    clusters: [{ name: "test", cluster: { server: `https://${host}` } }],
    users: [{ name: "test", user: { token: "token" } }],
    contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
  });
}

describe("outgoing HTTPS requests", () => {
  const directory = useTempDir();
  const proxy = useProxy(["forge.localhost", "backups.oss-cn-hangzhou.aliyuncs.com"], ({ url }, response) => {
    if (url === "/loop") response.writeHead(302, { location: url }).end();
    else if (url === "/keep") response.setHeader("connection", "keep-alive").end();
    else response.end(formatCredentials());
  });
  const otherCaFile = join(directory, "other.pem");
  const getHost = () => `${proxiedAddress}:${proxy.serverPort}`;
  const get = (host = getHost(), signal?: AbortSignal) =>
    sendRequest({ url: `https://${host}/`, method: "GET", headers: {}, signal });

  before(async () => {
    writeFileSync(otherCaFile, (await createCertificate()).cert);
    new WebSocketServer({ server: proxy.server });
  });

  const getCredentials = (source: Partial<CloudConfig>) =>
    resolveCredentials({ region: cloud.region, ...source }).getCredential();

  const clients: Record<string, (host: string) => Promise<unknown>> = {
    "an RPC API": (host) => createCloudApi({ ...cloud, stsEndpoint: host }).call("sts:GetCallerIdentity"),
    "the ACK API": (host) =>
      createCloudApi({ ...cloud, csEndpoint: host }).call("cs:DescribeClusterDetail", { ClusterId: "c1" }),
    "a credentials URI": (host) => getCredentials({ credentialsUri: `https://${host}/` }),
    "a CloudSSO profile": (host) => {
      const profile = {
        name: "sso",
        mode: "CloudSSO",
        cloud_sso_sign_in_url: `https://${host}/login`,
        cloud_sso_account_id: "1",
        cloud_sso_access_config: "ac-1",
        access_token: "sso-token",
        cloud_sso_access_token_expire: Math.floor(Date.now() / 1000) + 3600,
      };
      const file = join(directory, "sso.json");
      writeFileSync(file, JSON.stringify({ profiles: [profile] }));
      return getCredentials({ profile: { name: "sso", file } });
    },
    OSS: (host) => new Bucket({ name: "backups", prefix: "", cloud, endpoint: `https://${host}` }).readKeyCount("a"),
    "a Cloud Assistant session": async (host) => (await openSession(`wss://${host}/`, 0)).destroy(),
    "a download of Consul": (host) => downloadFile(`https://${host}/consul.zip`, 10_000),
    "a forge": (host) => fetchJson(`https://${host}/`, { headers: {} }),
    Kubernetes: async (host) => {
      const kubeconfig = formatKubeconfig(host);
      return (await connectToApi({ kubeconfig, context: "test" }))("GET", "/version");
    },
  };

  for (const [name, send] of Object.entries(clients)) {
    describe(`to ${name}`, () => {
      it("use HTTPS_PROXY and SSL_CERT_FILE, also for an IP address", async () => {
        await send(getHost());
        deepEqual(proxy.tunnels, [{ target: getHost() }]);
      });

      it("are direct for a CIDR block in NO_PROXY", async () => {
        process.env.NO_PROXY = `${proxiedAddress}/8`;
        await send(getHost());
        deepEqual(proxy.tunnels, []);
      });

      it("trust NODE_EXTRA_CA_CERTS beside SSL_CERT_FILE", async () => {
        Object.assign(process.env, { SSL_CERT_FILE: otherCaFile, NODE_EXTRA_CA_CERTS: proxy.caFile });
        await send(getHost());
        equal(proxy.tunnels.length, 1);
      });
    });
  }

  it("succeed through a proxy if the server's handshake arrives before the request has its socket", async () => {
    const kubeconfig = formatKubeconfig(getHost());
    const script = `
      const { prototype } = http.ClientRequest;
      const { onSocket } = prototype;
      prototype.onSocket = function (...args) {
        onSocket.apply(this, args);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
      };
      const request = { url: "https://${getHost()}/", method: "GET", headers: {} };
      require("./lib/util/http").sendRequest(request).then(async ({ statusCode }) => {
        const api = await require("./lib/kubernetes/api").connectToApi(${JSON.stringify({ kubeconfig, context: "test" })});
        console.log(statusCode, JSON.parse((await api("GET", "/version")).body).Code);
      });`;

    // In this process, the server could not respond while the client waits.
    const args = ["--require", "./lib/typescript-loader.js", "--eval", script];
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: programDir });

    deepEqual(
      { stdout, tunnels: proxy.tunnels },
      { stdout: "200 Success\n", tunnels: [{ target: getHost() }, { target: getHost() }] },
    );
  });

  describe("to a host with an IPv4 and an unreachable IPv6 address", () => {
    const { lookup } = dns;
    const addresses = [
      { address: "127.0.0.1", family: 4 },
      { address: "::1", family: 6 },
    ];

    /** Blocks the process once it has begun to connect, so that it sees the connection only after 300 ms. */
    function lookUpDistantHost(_host: string, _options: object, callback: (error: null, found: object) => void): void {
      setImmediate(() => {
        callback(null, addresses);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
      });
    }

    let unused: Awaited<ReturnType<typeof reservePorts>>;
    before(async () => (unused = await reservePorts()));
    after(() => unused.release());

    beforeEach(() => {
      process.env.NO_PROXY = "*";
      Object.assign(dns, { lookup: lookUpDistantHost });
    });
    afterEach(() => Object.assign(dns, { lookup }));

    const endpoint = { token: "", serverNames: [], skipVerify: false, query: "", timeout: 10_000 };
    const allClients: typeof clients = {
      ...clients,
      "a legacy cluster": (host) => queryLegacyCluster({ ...endpoint, url: `https://${host}` }, "status/leader"),
    };

    for (const [name, send] of Object.entries(allClients)) {
      it(`reach ${name} if the round trip takes 300 ms`, async () => {
        await send(`forge.localhost:${proxy.serverPort}`);
      });
    }

    it("reach a proxy if the round trip takes 300 ms", async () => {
      Object.assign(process.env, { NO_PROXY: "", HTTPS_PROXY: proxy.url.replace("127.0.0.1", "proxy.localhost") });

      equal((await get()).statusCode, 200);
    });

    for (const name of ["a download of Consul", "Kubernetes"]) {
      it(`name each address at which ${name} fails`, async () => {
        const sending = allClients[name]?.(`forge.localhost:${unused.ports[0]}`) ?? Promise.resolve();

        await rejects(sending, ({ message }: Error) => /127\.0\.0\.1.*::1/.test(message));
      });
    }
  });

  it("to a legacy cluster trust SSL_CERT_FILE, and are direct", async () => {
    const endpoint = { url: `https://${getHost()}`, token: "", serverNames: [], skipVerify: false, query: "" };
    const { status } = await queryLegacyCluster({ ...endpoint, timeout: 10_000 }, "status/leader");

    deepEqual({ status, tunnels: proxy.tunnels }, { status: 200, tunnels: [] });
  });

  it("still trust Node's own CAs", () => {
    ok(rootCertificates.every((certificate) => readTrustedCas()?.includes(certificate)));
  });

  it("reject another CA, and a certificate for another name", async () => {
    equal((await get("forge.localhost")).statusCode, 200);
    await rejects(get("other.localhost"), { code: "ERR_TLS_CERT_ALTNAME_INVALID" });

    for (const file of [otherCaFile, join(directory, "missing.pem"), ""]) {
      process.env.SSL_CERT_FILE = file;
      await rejects(get(), /self-signed certificate.*\. To trust another CA, set SSL_CERT_FILE$/);
    }
  });

  it("reuse a tunnel", async () => {
    await downloadFile("https://forge.localhost:8443/keep", 10_000);
    await get("forge.localhost:8443");

    equal(proxy.tunnels.length, 1);
  });

  it("log in to a proxy over TLS", async () => {
    process.env.HTTPS_PROXY = proxy.tlsUrl.replace("//", "//ci:p%40ss%@");
    await get("forge.localhost");

    deepEqual(proxy.tunnels, [{ target: "forge.localhost:443", authorization: `Basic ${btoa("ci:p@ss%")}` }]);
  });

  it("name a proxy that rejects them, without its password", async () => {
    process.env.HTTPS_PROXY = proxy.url.replace("//", "//ci:secret@");
    proxy.status = "407 Proxy Authentication Required";

    await rejects(get(), /failed: cannot connect through the proxy [\d.:]+: HTTP 407 [\w ]+\. Check HTTPS_PROXY/);
  });

  it("can be aborted while the proxy does not respond", async () => {
    proxy.status = undefined;
    const controller = new AbortController();
    void once(proxy.server, "connection").then(() => controller.abort(new Error("interrupted")));

    await rejects(get(getHost(), controller.signal), /failed: interrupted$/);
  });

  it("stop in a redirect loop", async () => {
    await rejects(downloadFile(`https://${getHost()}/loop`, 10_000), /more than 20 redirects/);
  });
});
