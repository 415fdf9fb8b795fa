import { Agent } from "http";
import { Agent as HttpsAgent } from "https";
import { isIP } from "net";
import { checkServerIdentity, ConnectionOptions } from "tls";
import type { Request } from "../../lib/consul/api/client";
import { sendHttp } from "../../lib/consul/api/http";
import { readTrustedCas } from "../../lib/util/https-agent";

/** How to reach the HTTP API of an existing Consul cluster. */
export interface ApiEndpoint {
  /** Base URL without a trailing slash, such as http://10.16.190.28:8500. */
  readonly url: string;
  /** A Unix socket to connect to instead of the host in the URL. */
  readonly socketPath?: string | undefined;
  /** A secret ACL token, or "" for anonymous requests. */
  readonly token: string;
  /** USER:PASSWORD for a reverse proxy. */
  readonly basicAuth?: string | undefined;
  /** The CA certificate in PEM format. Defaults to the system's CAs. */
  readonly ca?: string | undefined;
  /** A client certificate and its key, in PEM format. */
  readonly client?: { readonly cert: string; readonly key: string } | undefined;
  /** The certificate must be valid for one of these names or, if there are none, for the host in the URL. */
  readonly serverNames: readonly string[];
  readonly skipVerify: boolean;
  /** Query parameters for every request. */
  readonly query: string;
  /** Connections to reuse. Without it, each request opens its own. */
  readonly pool?: Agent;
  /** Timeout in milliseconds for a request, including the response body. */
  readonly timeout: number;
}

export interface ApiResponse {
  readonly status: number;
  readonly text: string;
  /** Whether ACLs filtered the results. Reported by Consul 1.11 and later. */
  readonly filtered: boolean;
}

/** Far above any real response: a list of 100,000 services is 10 MB. */
const maxResponseBytes = 64 << 20;

/** Shorter than the idle timeout of a proxy, so that a request never gets a connection that is being closed. */
const maxIdleMs = 1000;

/** Saves a TLS handshake for each of the thousands of requests that a large catalog takes. */
export async function withConnectionPool<T>(
  endpoint: ApiEndpoint,
  work: (pooled: ApiEndpoint) => Promise<T>,
): Promise<T> {
  const pool = new (endpoint.url.startsWith("https:") ? HttpsAgent : Agent)({ keepAlive: true, timeout: maxIdleMs });
  try {
    return await work({ ...endpoint, pool });
  } finally {
    pool.destroy();
  }
}

export function describeEndpoint({ url, socketPath }: ApiEndpoint): string {
  return socketPath === undefined ? url : `unix://${socketPath}`;
}

/**
 * Sends a request. The default method is GET, or POST if there is a body.
 * @throws with a short reason if no response arrives
 */
export async function sendRequest(
  endpoint: ApiEndpoint,
  path: string,
  { body, method = body === undefined ? "GET" : "POST", token = endpoint.token }: Partial<Request> = {},
): Promise<ApiResponse> {
  const { url, socketPath, basicAuth, query, timeout } = endpoint;
  const tls = url.startsWith("https:") ? buildTlsOptions(endpoint) : {};
  const connection = { agent: endpoint.pool ?? false, socketPath, auth: basicAuth, ...tls };
  const suffix = query === "" ? "" : `${path.includes("?") ? "&" : "?"}${query}`;

  try {
    const { status, text, headers } = await sendHttp(
      { url, token, timeoutMs: timeout, maxResponseBytes, connection },
      { method, path: path + suffix, body },
    );
    return { status, text, filtered: headers["x-consul-results-filtered-by-acls"] === "true" };
  } catch (cause) {
    throw new Error(describeConnectionError(cause as Error), { cause });
  }
}

function buildTlsOptions({ ca = readTrustedCas(), client, serverNames, skipVerify }: ApiEndpoint): ConnectionOptions {
  // Like Go, trust an intermediate CA without its root.
  const options: ConnectionOptions = { ca, ...client, allowPartialTrustChain: true, rejectUnauthorized: !skipVerify };

  const [firstName] = serverNames;
  if (firstName === undefined) return options;

  // TLS does not allow an IP address as the server name.
  if (isIP(firstName) === 0) options.servername = firstName;
  options.checkServerIdentity = (_, certificate) => {
    const errors = serverNames.map((name) => checkServerIdentity(name, certificate));
    return errors.includes(undefined) ? undefined : errors[0];
  };
  return options;
}

/** Explains a connection error, with a hint if a different URL or flag would fix it. */
export function describeConnectionError({ code = "", message }: NodeJS.ErrnoException): string {
  if (code === "ECONNREFUSED") return "connection refused";
  if (code === "ENOENT") return "the socket does not exist";
  if (/alert (bad certificate|certificate required|unknown ca)/.test(message)) {
    return "the server requires a client certificate from its CA: pass --client-cert and --client-key";
  }
  if (code === "CERT_HAS_EXPIRED") return "the certificate has expired: renew it, then run `consul reload`";
  if (code === "ENOTFOUND" || code === "EAI_AGAIN") return "cannot resolve the host name";
  if (code === "ECONNRESET" || code === "HPE_INVALID_CONSTANT") {
    return "no valid HTTP response: check the port, or try https:// or a client certificate (--client-cert)";
  }
  if (code === "EPROTO") return "TLS handshake failed: if the server uses plain HTTP, try http://";
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
    return "the certificate does not match the host name: pass --tls-server-name, such as server.dc1.consul";
  }
  if (/CERT|ISSUER|SIGNATURE/.test(code)) {
    return `the certificate is not trusted (${code}): pass the CA certificate with --ca-file`;
  }
  return message || code;
}
