// A client for one request of the OCI Distribution API. Docker Hub does not count a HEAD request as a pull.

import { getRegistryHost, isOnDockerHub, RegistryLogin } from "../../../lib/kubernetes/pull-secret";
import { sendRequest, WebResponse } from "../../../lib/util/http";

type Login = Omit<RegistryLogin, "server">;
type Headers = Readonly<Record<string, string>>;

/** A registry responds with 404 if the manifest has a type that the client does not accept. */
const accept = [
  "application/vnd.oci.image.index.v1+json",
  "application/vnd.oci.image.manifest.v1+json",
  "application/vnd.docker.distribution.manifest.list.v2+json",
  "application/vnd.docker.distribution.manifest.v2+json",
].join();

/**
 * @param image without a digest
 * @throws if the registry does not tell
 */
export async function hasImage(image: string, login: Login | undefined): Promise<boolean> {
  const request = (headers: Headers): Promise<WebResponse> =>
    sendRequest({ url: getManifestUrl(image), method: "HEAD", headers: { accept, ...headers }, followRedirects: true });

  const anonymous = await request({});
  const { statusCode } = anonymous.statusCode === 401 ? await request(await logIn(anonymous, login)) : anonymous;

  if (statusCode !== 200 && statusCode !== 404) throw new Error(`HTTP ${statusCode}`);
  return statusCode === 200;
}

function getManifestUrl(image: string): string {
  const host = getRegistryHost(image);
  const path = image.startsWith(`${host}/`) ? image.slice(host.length + 1) : image;
  const [name = "", tag = "latest"] = path.split(":");
  if (!isOnDockerHub(image)) return `https://${host}/v2/${name}/manifests/${tag}`;

  const repository = name.includes("/") ? name : `library/${name}`;
  return `https://registry-1.docker.io/v2/${repository}/manifests/${tag}`;
}

/** @returns the headers that answer the challenge in a response */
async function logIn({ headers }: WebResponse, login: Login | undefined): Promise<Headers> {
  const credentials = login && Buffer.from(`${login.username}:${login.password}`).toString("base64");
  const basic: Headers = credentials === undefined ? {} : { authorization: `Basic ${credentials}` };

  const challenge = headers["www-authenticate"] ?? "";
  if (!/^Bearer /i.test(challenge)) return basic;

  const getParameter = (name: string): string => new RegExp(`\\b${name}="([^"]*)"`).exec(challenge)?.[1] ?? "";
  if (!getParameter("realm").startsWith("https://")) throw new Error("its token service does not use HTTPS");

  const url = new URL(getParameter("realm"));
  for (const name of ["service", "scope"]) url.searchParams.set(name, getParameter(name));

  const { statusCode, body } = await sendRequest({ url: url.href, method: "GET", headers: basic });
  if (statusCode !== 200) throw new Error(`its token service responds with HTTP ${statusCode}`);

  const { token, access_token } = JSON.parse(body.toString()) as Partial<Record<string, string>>;
  return { authorization: `Bearer ${token ?? access_token}` };
}
