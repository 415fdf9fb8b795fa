import { match, rejects } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { checkKubernetes } from "../../../../cli/commands/doctor/kubernetes";
import { connectToKubernetes } from "../../../../lib/controller/runtime/kubernetes";
import { connectToApi } from "../../../../lib/kubernetes/api";
import { connectToPods } from "../../../../lib/kubernetes/exec";
import { sendRequest } from "../../../../lib/util/http";
import { parseSettings } from "../../../../settings";
import { useProxy } from "../../../support/fakes/proxy";
import { createClusterCertificate } from "../../../support/fixtures/cluster-certificate";
import { useTempDir } from "../../../support/runner/temp-dir";

describe("TLS to an API server", () => {
  const directory = useTempDir();
  const caFile = join(directory, "ca.crt");
  // An error, because that is a response which every client reports.
  const proxy = useProxy([], (_, response) => response.writeHead(409).end('{"message":"connected"}'));
  const getUrl = () => `https://127.0.0.1:${proxy.serverPort}`;

  async function serveCertificate(address = "127.0.0.1"): Promise<void> {
    const { ca, cert, key } = await createClusterCertificate([address]);
    proxy.server.setSecureContext({ cert, key });
    writeFileSync(caFile, ca);
  }

  function getAccess(server: string, options: object = {}): { kubeconfig: string; context: string } {
    const kubeconfig = JSON.stringify({
      clusters: [{ name: "test", cluster: { server, "certificate-authority": caFile, ...options } }],
      users: [{ name: "test", user: { token: "test" } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    });
    return { kubeconfig, context: "test" };
  }

  const container = { namespace: "consul", pod: "agent", container: "consul" };
  const clients: Record<string, (url: string) => Promise<unknown>> = {
    "a request": async (url) => (await connectToApi(getAccess(url)))("GET", "/version"),
    "a script in a pod": async (url) => (await connectToPods(getAccess(url)))(container, "true"),
    "the controller": (url) => connectToKubernetes(url, directory).getPod("shop", "orders"),
  };

  before(() => writeFileSync(join(directory, "token"), "test"));
  beforeEach(() => serveCertificate());

  for (const [name, connect] of Object.entries(clients)) {
    it(`${name} trusts an intermediate CA`, () => rejects(connect(getUrl()), /connected/));

    it(`${name} names a TLS error for another CA, another address and another protocol`, async () => {
      writeFileSync(caFile, (await createClusterCertificate(["127.0.0.1"])).ca);
      await rejects(connect(getUrl()), /TLS error/);

      await serveCertificate("127.0.0.2");
      await rejects(connect(getUrl()), /TLS error.*does not match/);

      await rejects(connect(proxy.url.replace("http:", "https:")), /TLS error/);
    });
  }

  it("trusts an intermediate CA through a proxy", async () => {
    const api = await connectToApi(getAccess(getUrl(), { "proxy-url": proxy.url }));
    await rejects(api("GET", "/version"), /connected/);
  });

  it("trusts SSL_CERT_FILE for the certificate of a proxy", async () => {
    const api = await connectToApi(getAccess(getUrl(), { "proxy-url": proxy.tlsUrl }));
    await rejects(api("GET", "/version"), /connected/);
  });

  it("trusts an intermediate CA in SSL_CERT_FILE, also for other servers", async () => {
    process.env.SSL_CERT_FILE = caFile;
    match(String((await sendRequest({ url: getUrl(), method: "GET", headers: {} })).body), /connected/);
  });

  it("is not taken for a network problem by doctor", async () => {
    await serveCertificate("127.0.0.2");
    const input = {
      environment: "dev",
      version: "2.1.1",
      cluster: { context: "test" },
      servers: { platform: "kubernetes" },
    };
    const settings = parseSettings(input, () => true);
    const [check] = await checkKubernetes({ settings, resources: [] }, getAccess(getUrl()));

    match(`${check?.status}: ${check?.message}`, /^fail: TLS error/);
    match(check?.fix ?? "", /CA/);
  });
});
