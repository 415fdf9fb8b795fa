// Sends requests straight to a node's HTTP API. Without a network route, use lib/transport/consul-client.ts.

import { request as httpRequest, IncomingHttpHeaders, IncomingMessage } from "http";
import { request as httpsRequest, RequestOptions } from "https";
import { pipeline, Readable } from "stream";
import { connectOptions } from "../../util/connect";
import type { Request, Response } from "./client";

export interface HttpEndpoint {
  /** The base URL, without a trailing slash. */
  readonly url: string;
  /** The ACL token. Without one, requests are anonymous. Secret. */
  readonly token?: string | undefined;
  /** For a whole request, including the response body. Unlimited by default. */
  readonly timeoutMs?: number;
  readonly maxResponseBytes?: number;
  /** TLS, a Unix socket or a connection pool. By default, each request opens its own connection. */
  readonly connection?: RequestOptions;
}

export interface HttpResponse extends Response {
  readonly headers: IncomingHttpHeaders;
}

/**
 * Sends one request and buffers the response, whatever its status. `fetch` would use more than twice the CPU time.
 * @param upload replaces the request's body, if that is too large for memory
 * @throws if no complete response arrives. Only an error from before the response has a `code`.
 */
export function sendHttp(endpoint: HttpEndpoint, request: Request, upload?: Readable): Promise<HttpResponse> {
  const { url, timeoutMs, maxResponseBytes = Infinity, connection } = endpoint;
  const { method, path, body, token = endpoint.token } = request;
  const headers = { Accept: "application/json", ...(token ? { "X-Consul-Token": token } : {}) };
  const createRequest = url.startsWith("https:") ? httpsRequest : httpRequest;

  return new Promise((resolve, reject) => {
    const options = { ...connectOptions, agent: false, ...connection, method, headers };
    const outgoing = createRequest(`${url}/v1/${path}`, options);
    outgoing.on("error", reject).once("response", (response) => {
      const { statusCode: status = 0 } = response;
      readText(response, maxResponseBytes).then(
        (text) => resolve({ request, status, text, headers: response.headers }),
        reject,
      );
    });

    if (timeoutMs !== undefined) {
      const abort = () => outgoing.destroy(new Error(`request timed out after ${timeoutMs / 1000} s`));
      const timer = setTimeout(abort, timeoutMs);
      outgoing.once("close", () => clearTimeout(timer));
    }

    if (upload === undefined) outgoing.end(body);
    else pipeline(upload.once("error", reject), outgoing, () => undefined);
  });
}

function readText(response: IncomingMessage, maxBytes: number): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;

  return new Promise((resolve, reject) => {
    response.on("data", (chunk: Buffer) => {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > maxBytes) response.destroy(new Error(`the response exceeds ${maxBytes >> 20} MiB`));
    });
    response.once("error", (cause) => reject(new Error(cause.message, { cause })));
    response.once("end", () => resolve(Buffer.concat(chunks).toString()));
  });
}
