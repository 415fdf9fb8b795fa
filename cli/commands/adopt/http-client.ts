import { request as httpRequest } from "http";
import { request as httpsRequest, RequestOptions } from "https";

/** How to reach the HTTP API of an existing Consul cluster. */
export interface ApiEndpoint {
  /** Base URL without a trailing slash, such as http://10.16.190.28:8500. */
  readonly url: string;
  /** A secret ACL token, or "" for anonymous requests. */
  readonly token: string;
  /** The CA certificate in PEM format. Defaults to the system's CAs. */
  readonly ca?: string | undefined;
  /** The name in the server's certificate, if it differs from the host in the URL. */
  readonly serverName?: string | undefined;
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

/**
 * Sends a GET request, or a POST request if there is a body.
 * @throws with a short reason if no response arrives
 */
export function sendRequest(
  endpoint: ApiEndpoint,
  path: string,
  { body, token = endpoint.token }: { body?: string; token?: string } = {},
): Promise<ApiResponse> {
  const { url, ca, serverName, timeout } = endpoint;
  const createRequest = url.startsWith("https:") ? httpsRequest : httpRequest;

  const headers: Record<string, string> = { Accept: "application/json" };
  if (token !== "") headers["X-Consul-Token"] = token;

  const options: RequestOptions = { method: body === undefined ? "GET" : "POST", headers, agent: false };
  if (ca !== undefined) options.ca = ca;
  if (serverName !== undefined) options.servername = serverName;

  return new Promise((resolve, reject) => {
    const request = createRequest(`${url}/v1/${path}`, options, (response) => {
      const chunks: Buffer[] = [];
      let receivedBytes = 0;
      response.on("data", (chunk: Buffer) => {
        chunks.push(chunk);
        receivedBytes += chunk.length;
        if (receivedBytes > maxResponseBytes) {
          request.destroy(new Error(`the response exceeds ${maxResponseBytes >> 20} MiB`));
        }
      });
      response.once("error", reject).once("end", () =>
        resolve({
          status: response.statusCode ?? 0,
          text: Buffer.concat(chunks).toString("utf8"),
          filtered: response.headers["x-consul-results-filtered-by-acls"] === "true",
        }),
      );
    });

    const timer = setTimeout(() => request.destroy(new Error(`request timed out after ${timeout / 1000} s`)), timeout);
    request
      .once("error", (cause: NodeJS.ErrnoException) => reject(new Error(describeConnectionError(cause), { cause })))
      .once("close", () => clearTimeout(timer))
      .end(body);
  });
}

/** Explains a connection error, with a hint if a different URL or flag would fix it. */
function describeConnectionError({ code = "", message }: NodeJS.ErrnoException): string {
  if (code === "ECONNREFUSED") return "connection refused";
  if (code === "ENOTFOUND" || code === "EAI_AGAIN") return "cannot resolve the host name";
  if (code === "ECONNRESET" || code === "HPE_INVALID_CONSTANT") {
    return "no valid HTTP response: check the port, or try https://";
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
