// HashiCorp's release site and image registries, behind a proxy. The registries follow the token protocol of the
// Distribution specification, as Docker Hub and ACR do.

import { appendFileSync, readFileSync } from "fs";
import type { IncomingMessage, ServerResponse } from "http";
import type { FakeAlicloud } from "../alicloud/server";
import { FakeProxy, useProxy } from "./proxy";

export interface PublicSites {
  readonly proxy: FakeProxy;
  /** The status for each URL that contains one of these texts. Every other file and image exists. */
  statuses: Record<string, number>;
  /** Those of the current test, such as "HEAD releases.hashicorp.com/consul/…". */
  requests: string[];
}

export const privateRegistry = {
  host: "acme-registry.eu-central-1.cr.aliyuncs.com",
  username: "ci",
  password: "s3cret",
};

const releaseHost = "releases.hashicorp.com";
const tokenHost = "auth.docker.io";

/** Keeps the requests of `doctor` on this machine, in every test of the current suite. */
export function usePublicSites(getCloud: () => FakeAlicloud): PublicSites {
  const hosts = [releaseHost, tokenHost, "registry-1.docker.io", privateRegistry.host];
  const proxy = useProxy(hosts, (request, response) => respond(sites, request, response));
  const sites: PublicSites = { proxy, statuses: {}, requests: [] };

  before(() => appendFileSync(proxy.caFile, `\n${readFileSync(getCloud().env.SSL_CERT_FILE ?? "", "utf8")}`));
  beforeEach(() => void Object.assign(sites, { statuses: {}, requests: [] }));
  return sites;
}

function respond(sites: PublicSites, { method, url = "", headers }: IncomingMessage, response: ServerResponse): void {
  const { host, pathname, searchParams } = new URL(url, `https://${headers.host}`);
  sites.requests.push(`${method} ${host}${pathname}`);

  if (host === tokenHost) {
    const login = `Basic ${btoa(`${privateRegistry.username}:${privateRegistry.password}`)}`;
    const expected = searchParams.get("service") === privateRegistry.host ? login : undefined;
    if (headers.authorization === expected) response.end(JSON.stringify({ token: searchParams.get("scope") }));
    else response.writeHead(401).end();
    return;
  }

  const scope = `repository:${/^\/v2\/(.*)\/manifests\//.exec(pathname)?.[1]}:pull`;
  if (host !== releaseHost && headers.authorization !== `Bearer ${scope}`) {
    const challenge = `Bearer realm="https://${tokenHost}/token",service="${host}",scope="${scope}"`;
    response.writeHead(401, { "www-authenticate": challenge }).end();
    return;
  }

  const [, status = 200] = Object.entries(sites.statuses).find(([text]) => (host + pathname).includes(text)) ?? [];
  response.writeHead(status).end();
}
