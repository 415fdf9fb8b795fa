import * as http from "http";
import * as https from "https";

export interface Request extends Pick<https.RequestOptions, "method" | "headers" | "agent" | "ca" | "signal"> {
  readonly body?: unknown;
  /** The longest time without a byte from the server. */
  readonly timeoutMs: number;
  /** The longest wait for a new connection. By default, the same. */
  readonly connectTimeoutMs?: number;
}

export class HttpError extends Error {
  constructor(
    readonly status: number,
    text: string,
  ) {
    super(`HTTP ${status}: ${text.trim().slice(0, 300)}`);
  }
}

export function hasStatus(error: unknown, ...statuses: number[]): boolean {
  return error instanceof HttpError && statuses.includes(error.status);
}

/** Resolves when the headers of a successful response have arrived. The caller must consume its body. */
export async function send(
  url: string,
  { body, timeoutMs, connectTimeoutMs, ...options }: Request,
): Promise<http.IncomingMessage> {
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    const client = url.startsWith("https:") ? https : http;
    const request = client.request(url, { ...options, timeout: timeoutMs }, resolve);

    request.on("timeout", () => request.destroy(new Error(`no response within ${timeoutMs / 1000} s`)));
    if (connectTimeoutMs !== undefined) limitConnectTime(request, connectTimeoutMs);
    request.on("error", (error) => reject(nameTlsError(error)));
    request.end(body === undefined ? undefined : JSON.stringify(body));
  });

  response.setEncoding("utf8");
  if (response.statusCode !== 200) throw new HttpError(response.statusCode ?? 0, await readText(response));
  return response;
}

/** As in lib/kubernetes/tls-error.ts, which the controller's pod does not have. */
const tlsErrorCodes = /CERT|^UNABLE_TO_|^INVALID_(CA|PURPOSE)$|^PATH_LENGTH_EXCEEDED$|^ERR_(TLS|SSL)_|^EPROTO$/;

function nameTlsError(error: NodeJS.ErrnoException): Error {
  return tlsErrorCodes.test(error.code ?? "") ? new Error(`TLS error: ${error.message.trim()}`) : error;
}

function limitConnectTime(request: http.ClientRequest, timeoutMs: number): void {
  const abortIfConnecting = (): void => {
    if (request.socket?.connecting) request.destroy(new Error(`no connection within ${timeoutMs / 1000} s`));
  };
  // If this process has stalled, its timers fire before it sees that the connection is open.
  const timer = setTimeout(() => setImmediate(abortIfConnecting), timeoutMs);
  request.on("close", () => clearTimeout(timer));
}

export async function readText(response: http.IncomingMessage): Promise<string> {
  let text = "";
  for await (const chunk of response) text += chunk as string;
  return text;
}

export async function readJson<T>(response: http.IncomingMessage): Promise<T> {
  return JSON.parse(await readText(response)) as T;
}

/** For a response that is a stream of JSON values, one per line. */
export async function* readJsonLines<T>(chunks: AsyncIterable<string>): AsyncGenerator<T> {
  let rest = "";
  for await (const chunk of chunks) {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) yield JSON.parse(line) as T;
  }
}
