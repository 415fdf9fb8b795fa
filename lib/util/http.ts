// Use these in place of `fetch`, which ignores HTTPS_PROXY and SSL_CERT_FILE.

import * as http from "http";
import * as https from "https";
import { buffer } from "stream/consumers";
import { connectOptions, nameFailedAddresses } from "./connect";
import { connectTimeoutMs, getHttpsAgent } from "./https-agent";

export interface WebRequest {
  readonly url: string;
  readonly method: string;
  readonly headers: http.OutgoingHttpHeaders;
  readonly body?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly followRedirects?: boolean;
}

export interface WebResponse {
  readonly statusCode: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Buffer;
}

const readTimeoutMs = 30_000;
const maxRedirects = 20;

/** Sends one request, without retries. Errors name only the host, because a signed URL contains credentials. */
export async function sendRequest(request: WebRequest): Promise<WebResponse> {
  const { host } = new URL(request.url);

  const controller = new AbortController();
  const signal = request.signal ? AbortSignal.any([controller.signal, request.signal]) : controller.signal;
  let timer: NodeJS.Timeout | undefined;
  const startTimer = (phase: string, timeoutMs: number) => {
    clearTimeout(timer);
    timer = setTimeout(() => controller.abort(new Error(`${phase} timed out after ${timeoutMs / 1000} s`)), timeoutMs);
  };

  try {
    startTimer("connecting", connectTimeoutMs);
    const response = await openResponse({ ...request, signal }, () => {
      if (timer) startTimer("reading the response", readTimeoutMs);
    });
    return { statusCode: response.statusCode ?? 0, headers: response.headers, body: await buffer(response) };
  } catch (error) {
    const cause = (signal.aborted ? signal.reason : error) as NodeJS.ErrnoException;
    throw Object.assign(new Error(`request to ${host} failed: ${explain(cause)}`, { cause }), { code: cause.code });
  } finally {
    clearTimeout(timer);
    // A server may respond before the request has been sent completely. A late "finish" must not start another timer.
    timer = undefined;
  }
}

function explain({ message, code = "" }: NodeJS.ErrnoException): string {
  const isUntrusted = /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)/.test(code);
  return isUntrusted ? `${message}. To trust another CA, set SSL_CERT_FILE` : message || code;
}

/** Sends a request, and returns the response as a stream. Only its signal limits how long that takes. */
export async function openResponse(first: WebRequest, onSent?: () => void): Promise<http.IncomingMessage> {
  let request = first;

  for (let redirects = 0; redirects <= maxRedirects; redirects++) {
    const response = await exchange(request, onSent);
    const next = request.followRedirects ? findRedirect(request, response) : undefined;
    if (next === undefined) return response;

    response.destroy();
    request = next;
  }
  throw new Error(`more than ${maxRedirects} redirects`);
}

function findRedirect(request: WebRequest, { statusCode = 0, headers }: http.IncomingMessage): WebRequest | undefined {
  // The other codes turn a write into a GET request, whose success would say nothing about the write.
  const codes = ["GET", "HEAD"].includes(request.method) ? [301, 302, 303, 307, 308] : [307, 308];
  if (headers.location === undefined || !codes.includes(statusCode)) return undefined;

  const { href, origin } = new URL(headers.location, request.url);
  // Any other header can hold a token.
  const publicHeaders = Object.entries(request.headers).filter(([name]) => name === "user-agent");
  const isSameOrigin = origin === new URL(request.url).origin;
  return { ...request, url: href, headers: isSameOrigin ? request.headers : Object.fromEntries(publicHeaders) };
}

function exchange({ url, method, headers, body, signal }: WebRequest, onSent?: () => void) {
  return new Promise<http.IncomingMessage>((resolve, reject) => {
    // Plain HTTP, as used for a mirror in the VPC, is never proxied.
    const outgoing =
      new URL(url).protocol === "https:"
        ? https.request(url, { method, headers, signal, agent: getHttpsAgent() }, resolve)
        : http.request(url, { ...connectOptions, method, headers, signal }, resolve);

    // While it waits for a proxy, a request has no socket, and does not report that it was aborted.
    const abort = () => reject(signal?.reason as Error);
    signal?.addEventListener("abort", abort);
    outgoing.on("close", () => signal?.removeEventListener("abort", abort));

    outgoing.on("finish", () => onSent?.());
    outgoing.on("error", (error) => reject(nameFailedAddresses(error))).end(body);
  });
}
