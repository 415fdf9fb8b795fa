import { readFileSync } from "fs";
import { Agent, IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders } from "http";
import { request } from "https";
import type { HttpsProxyAgent } from "https-proxy-agent";
import { getProxyForUrl } from "proxy-from-env";
import { buffer } from "stream/consumers";

export interface HttpsRequest {
  readonly url: string;
  readonly method: string;
  readonly headers: OutgoingHttpHeaders;
  readonly body?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface HttpsResponse {
  readonly statusCode: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

const connectTimeoutMs = 10_000;
const readTimeoutMs = 30_000;

/** Whether HTTPS_PROXY and NO_PROXY select a proxy for this URL. Plain HTTP, as used for metadata, is never proxied. */
export function usesHttpsProxy(url: string): boolean {
  return /^https:/i.test(url) && getProxyForUrl(url) !== "";
}

/**
 * Sends one HTTPS request, without retries. Like the alicloud provider, which is written in Go, it honors HTTPS_PROXY,
 * NO_PROXY and SSL_CERT_FILE. Errors name only the host, because a signed URL contains credentials.
 */
export async function sendHttps({ url, method, headers, body, ...options }: HttpsRequest): Promise<HttpsResponse> {
  const { host } = new URL(url);
  const caFile = process.env.SSL_CERT_FILE;
  const ca = caFile === undefined ? undefined : readFileSync(caFile, "utf8");

  const controller = new AbortController();
  const signal = options.signal ? AbortSignal.any([controller.signal, options.signal]) : controller.signal;
  let timer: NodeJS.Timeout | undefined;
  const startTimer = (phase: string, timeoutMs: number) => {
    clearTimeout(timer);
    timer = setTimeout(() => controller.abort(new Error(`${phase} timed out after ${timeoutMs / 1000} s`)), timeoutMs);
  };

  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      startTimer("connecting", connectTimeoutMs);
      request(url, { method, headers, ca, signal, agent: createProxyAgent(url, signal) }, resolve)
        .on("finish", () => {
          if (timer) startTimer("reading the response", readTimeoutMs);
        })
        .on("error", reject)
        .end(body);
    });
    return { statusCode: response.statusCode ?? 0, headers: response.headers, body: await buffer(response) };
  } catch (error) {
    const cause = (signal.aborted ? signal.reason : error) as NodeJS.ErrnoException;
    throw Object.assign(new Error(`request to ${host} failed: ${cause.message}`, { cause }), { code: cause.code });
  } finally {
    clearTimeout(timer);
    // A server may respond before the request has been sent completely. A late "finish" must not start another timer.
    timer = undefined;
  }
}

/** @param signal also aborts the connection to the proxy, which exists before the request has a socket */
function createProxyAgent(url: string, signal: AbortSignal): Agent | undefined {
  if (!usesHttpsProxy(url)) return undefined;
  const library = require("https-proxy-agent") as { HttpsProxyAgent: typeof HttpsProxyAgent };
  return new library.HttpsProxyAgent(getProxyForUrl(url), { signal });
}
