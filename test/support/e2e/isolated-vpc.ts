/**
 * A VPC without a route to the internet, and the services around it under their real host names. The workstation reaches
 * HashiCorp's release site, Docker Hub, OSS and ACR through a proxy that serves them itself. The VPC reaches only the
 * internal endpoints of OSS and ACR.
 */
import { once } from "events";
import { zipSync } from "fflate";
import { appendFileSync, readFileSync } from "fs";
import * as http from "http";
import * as https from "https";
import { AddressInfo } from "net";
import { dirname, join } from "path";
import { releaseFiles, sha256 } from "../../../cli/tools/release";
import { findTool } from "../../../hack/tools/find";
import { createCertificate } from "../alicloud/certificate";
import { FakeBucket } from "../fakes/bucket";
import { createSigner, Signer } from "../fixtures/release-signer";
import { resolveTestedConsul, testedVersion } from "../runner/consul-binary";
import { isWeeklyRun } from "../runner/scope";
import { appendToImage } from "../system/machine";
import { listenIn, mirrorAddress } from "../system/machine-services";
import { Cluster } from "./cluster";
import { moveImagesTo, startRegistry } from "./registry";
import { Stacks } from "./stacks";

export const mirrorBucketName = "platform-consul-mirror";

export interface IsolatedVpc {
  /** Empty, and without a policy. */
  readonly bucket: FakeBucket;
  /** A private registry in ACR. A change of its password takes effect at once. */
  readonly registry: { readonly host: string; readonly vpcHost: string; readonly username: string; password: string };
  /** What a command needs to run crane, and to reach the public hosts. */
  readonly workstationEnv: Readonly<Record<string, string>>;
  stop(): void;
}

/** By host name. */
type Sites = Readonly<Record<string, http.RequestListener>>;

/** Call this before the first instance is created. */
export async function isolateVpc(cluster: Cluster, stacks: Stacks): Promise<IsolatedVpc> {
  const { sandbox } = cluster.network;
  const { account } = stacks.alicloud;
  const { region } = account;

  const bucket = new FakeBucket();
  account.snatEntries = [];
  account.defaultRoutes = {};
  account.oss.buckets[mirrorBucketName] = region;
  account.oss.contents = { [mirrorBucketName]: bucket };

  const dockerHub = await startRegistry(sandbox, 5000);
  // With one store behind both names, crane finds the layers in place, which saves time.
  const acr = isWeeklyRun ? await startRegistry(sandbox, 5001) : dockerHub;
  await moveImagesTo(dockerHub, cluster);
  const registry = {
    host: `registry.${region}.aliyuncs.com`,
    vpcHost: `registry-vpc.${region}.aliyuncs.com`,
    username: "deployer",
    password: "password-of-the-registry",
  };

  const signer = await createSigner();
  const publicSites: Sites = {
    "releases.hashicorp.com": await serveRelease(signer),
    "index.docker.io": dockerHub.serve,
    [registry.host]: requireLogin(registry, acr.serve),
    [`${mirrorBucketName}.oss-${region}.aliyuncs.com`]: bucket.serve,
  };
  const vpcSites: Sites = {
    [registry.vpcHost]: requireLogin(registry, acr.serve),
    [`${mirrorBucketName}.oss-${region}-internal.aliyuncs.com`]: serveAnonymously(bucket),
  };

  const certificate = await createCertificate(Object.keys({ ...publicSites, ...vpcSites }));
  const proxy = await startProxy(publicSites, certificate);
  const endpoints = https.createServer(certificate, routeByHost(vpcSites));
  endpoints.listen(await listenIn(`/proc/${sandbox.pid}/ns/net`, mirrorAddress, 443));

  appendFileSync(stacks.env.SSL_CERT_FILE ?? "", `\n${certificate.cert}`);
  await appendOnEveryHost(cluster, {
    "/etc/hosts": `${mirrorAddress} ${Object.keys(vpcSites).join(" ")}\n`,
    "/etc/ssl/certs/ca-certificates.crt": certificate.cert,
  });

  const proxyUrl = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const preload = JSON.stringify(join(__dirname, "trust-release-signer.js"));
  return {
    bucket,
    registry,
    workstationEnv: {
      HTTPS_PROXY: proxyUrl,
      https_proxy: proxyUrl,
      NO_PROXY: "127.0.0.1",
      PATH: `${dirname(await findTool("crane"))}:${stacks.env.PATH}`,
      DOCKER_CONFIG: join(dirname(stacks.workDir), "docker"),
      NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ""} --require ${preload}`,
      TEST_RELEASE_KEY: JSON.stringify(signer.key),
    },
    stop() {
      for (const server of [proxy, endpoints]) server.close().closeAllConnections();
      dockerHub.close();
      acr.close();
    },
  };
}

async function appendOnEveryHost({ nodes, network }: Cluster, files: Readonly<Record<string, string>>): Promise<void> {
  for (const [path, text] of Object.entries(files)) {
    appendToImage(network.sandbox, path, text);
    for (const node of nodes) await node.run(`mkdir -p ${dirname(path)}; echo '${text}' >>${path}`);
  }
}

/** Opens no connection of its own. */
async function startProxy(sites: Sites, certificate: https.ServerOptions): Promise<http.Server> {
  const origin = https.createServer(certificate, routeByHost(sites));
  const proxy = http.createServer().on("connect", ({ url = "" }, socket) => {
    socket.on("error", () => socket.destroy());

    if (url.replace(/:443$/, "") in sites) {
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      origin.emit("connection", socket);
    } else {
      socket.end("HTTP/1.1 502 Bad Gateway\r\n\r\n");
    }
  });

  await once(proxy.listen(0, "127.0.0.1"), "listening");
  return proxy;
}

function routeByHost(sites: Sites): http.RequestListener {
  return (request, response) => {
    const serve = sites[request.headers.host ?? ""];
    if (serve) serve(request, response);
    else response.writeHead(421).end();
  };
}

function requireLogin(login: IsolatedVpc["registry"], serve: http.RequestListener): http.RequestListener {
  return (request, response) => {
    const credentials = Buffer.from(`${login.username}:${login.password}`).toString("base64");
    if (request.headers.authorization === `Basic ${credentials}`) serve(request, response);
    else response.writeHead(401, { "WWW-Authenticate": 'Basic realm="registry"' }).end();
  };
}

async function serveRelease(signer: Signer): Promise<http.RequestListener> {
  const zipName = releaseFiles.zip(testedVersion, "linux_amd64");
  const zip = zipSync({ consul: readFileSync(await resolveTestedConsul()) }, { level: 0 });
  const sums = Buffer.from(`${sha256(zip)}  ${zipName}\n`);
  const files = new Map<string, Uint8Array>([
    [zipName, zip],
    [releaseFiles.sums(testedVersion), sums],
    [releaseFiles.signature(testedVersion), await signer.sign(sums)],
  ]);

  return ({ url = "" }, response) => sendFile(response, files.get(url.replace(`/consul/${testedVersion}/`, "")));
}

/** Requires a bucket policy, but does not evaluate it. */
function serveAnonymously(bucket: FakeBucket): http.RequestListener {
  return ({ url = "" }, response) => {
    if (bucket.policy === undefined) response.writeHead(403).end();
    else sendFile(response, bucket.objects.get(url.slice(1))?.body);
  };
}

function sendFile(response: http.ServerResponse, body: Uint8Array | undefined): void {
  response.writeHead(body === undefined ? 404 : 200).end(body);
}
