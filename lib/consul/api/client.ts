import { unescape } from "querystring";
import { setImmediate } from "timers/promises";
import { escapeControlCharacters } from "../../util/escape";
import type { ScriptPath } from "../scripts";
import { findUnprintable } from "./paths";

/** One request to Consul's HTTP API. */
export interface Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The URL-encoded path and query after /v1/. */
  readonly path: string;
  /** JSON text, or bytes that are sent unchanged. */
  readonly body?: string | Buffer;
  /** Overrides the client's ACL token. Secret. */
  readonly token?: string | undefined;
}

export interface Response {
  readonly request: Request;
  /** 0 if Consul did not respond. */
  readonly status: number;
  readonly text: string;
}

/** Sends requests in order and returns one response for each. @throws if no node can be reached */
export type Send = (requests: readonly Request[]) => Promise<readonly Response[]>;

/** A client for which every call is expensive: each takes at least one remote command. */
export interface ConsulClient {
  readonly send: Send;
  /** Runs a script on a Consul node, so that only its output is transferred. See lib/transport/requests.sh. */
  readonly runScript: (script: ScriptPath, args: readonly string[]) => Promise<string>;
}

/** Merges the calls that are made in one turn of the event loop, so that they share a remote command. */
export function mergeConcurrentCalls(send: Send): Send {
  let queue: Request[] = [];
  let flushing: ReturnType<Send> | undefined;

  async function flush(): ReturnType<Send> {
    await setImmediate();
    const requests = queue;
    queue = [];
    flushing = undefined;
    return send(requests);
  }

  return async (requests) => {
    const offset = queue.length;
    queue = queue.concat(requests);
    flushing ??= flush();
    return (await flushing).slice(offset, offset + requests.length);
  };
}

export class ConsulError extends Error {
  constructor(readonly response: Response) {
    const { request, status, text } = response;
    const [path = ""] = request.path.split("?");
    const reason = status === 400 && text === "" ? explainRejectedPath(path) : text.trim().slice(0, 300);
    const result = status === 0 ? "no response" : `${status} ${escapeControlCharacters(reason)}`;
    super(`Consul, ${request.method} ${path}: ${result}`);
  }
}

/** Consul gives no reason for that. */
function explainRejectedPath(path: string): string {
  const code = findUnprintable(unescape(path))?.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0");
  return code === undefined ? "" : `the name has the character U+${code}, which Consul rejects in a URL. Rename it`;
}

/** Consul reports elections and broken connections with status 500, as it does most validation errors. */
const unavailable = [
  /No cluster leader|leadership|not the leader|leader not found|Not ready to serve|No known Consul servers/i,
  /\bEOF\b|i\/o |timed out|connection (refused|reset)|broken pipe|failed to get conn|stream closed|shut ?down/,
];

/** Whether a retry may succeed: the cluster is briefly unavailable, or a check-and-set lost a race. */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof ConsulError)) return false;

  const { status, text } = error.response;
  if (status === 409) return text.includes("index is stale");
  if (status === 500) return unavailable.some((pattern) => pattern.test(text));
  return [0, 200, 429, 503].includes(status);
}

/** Outside a transaction, a failed check-and-set has status 200 and the body `false`. */
export function isSuccess({ status, text }: Response): boolean {
  return status >= 200 && status <= 299 && text.trim() !== "false";
}

/** @throws ConsulError if the request failed */
export function parseResponse(response: Response): unknown {
  if (!isSuccess(response)) throw new ConsulError(response);
  return response.text.trim() === "" ? undefined : JSON.parse(response.text);
}

/** Reads each path in consistent mode. A result is undefined if it is not found or its config entry kind is unknown. */
export async function getAll<T>(send: Send, paths: readonly string[]): Promise<(T | undefined)[]> {
  const responses = await send(
    paths.map((path) => ({ method: "GET", path: `${path}${path.includes("?") ? "&" : "?"}consistent` })),
  );
  return responses.map((response) => {
    const isUnknownKind = !isSuccess(response) && response.text.includes("invalid config entry kind");
    if (response.status === 404 || isUnknownKind) return undefined;
    return (parseResponse(response) as T | null) ?? undefined;
  });
}
