import type { Cluster, KubeConfig } from "@kubernetes/client-node";
import { existsSync, readFileSync } from "fs";
import * as http from "http";
import * as https from "https";
import { dirname, resolve } from "path";
import { buffer } from "stream/consumers";
import { parse } from "yaml";
import { gunzipSync } from "zlib";
import { readTrustedCas } from "../util/https-agent";
import { findProxy } from "../util/proxy";
import { findKubeconfigFile } from "./kubectl";
import { ConnectOptions, listDefaultKubeconfigs } from "./kubeconfig";
import { nameTlsError } from "./tls-error";

const loadClient = require("./load-client") as () => Promise<typeof import("@kubernetes/client-node")>;

export interface ApiResponse {
  readonly body: string;
  /** The API server's clock, in milliseconds since the epoch. */
  readonly time: number;
}

/** Sends a request to the Kubernetes API server. Throws ApiError if the response is not a success. */
export type KubernetesApi = (
  method: "GET" | "POST" | "PATCH" | "DELETE",
  path: string,
  body?: object,
) => Promise<ApiResponse>;

/** The address of an API server, and the credentials for it. */
export interface Endpoint {
  /** The base URL, without a trailing slash. */
  readonly server: string;
  /** Adds the credentials, the CA and the proxy to a request. */
  readonly authorize: (request: https.RequestOptions) => Promise<void>;
}

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

export function hasStatus(error: unknown, ...statuses: number[]): error is ApiError {
  return error instanceof ApiError && statuses.includes(error.status);
}

export function formatLabelSelector(labels: Readonly<Record<string, string>>): string {
  return Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .join(",");
}

const requestTimeoutMs = 60_000;
const idleTimeoutMs = 15_000;

/**
 * Connects to the same cluster as Pulumi's provider. The client library only supplies the credentials: its generated
 * methods have no timeout and no compression, and do not return the server's clock.
 */
export async function connectToApi(options: ConnectOptions): Promise<KubernetesApi> {
  const { server, authorize } = await loadEndpoint(options);

  return async (method, path, body) => {
    const url = new URL(server + path);
    const payload = body === undefined ? "" : JSON.stringify(body);
    const headers = {
      "Accept-Encoding": "gzip",
      "Content-Type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
      "Content-Length": Buffer.byteLength(payload),
    };

    const request = { method, headers, timeout: idleTimeoutMs, signal: AbortSignal.timeout(requestTimeoutMs) };
    await authorize(request);
    return readResponse(await send(url, request, payload));
  };
}

export async function loadEndpoint({ kubeconfig, context }: ConnectOptions): Promise<Endpoint> {
  const config = await loadKubeconfig(kubeconfig);
  if (context !== undefined) config.setCurrentContext(context);

  const cluster = config.getCurrentCluster();
  if (!cluster) {
    throw new Error(`the kubeconfig has no context "${config.getCurrentContext()}". Check consul:cluster.context`);
  }
  config.clusters = [applyEnvironment(cluster)];

  const authorize = (request: https.RequestOptions): Promise<void> => {
    // Like kubectl, trust the cluster's CA even if it is an intermediate.
    request.allowPartialTrustChain = true;
    return config.applyToHTTPSOptions(request);
  };
  return { server: cluster.server.replace(/\/$/, ""), authorize };
}

/** @param kubeconfig the contents or the path of a kubeconfig. Defaults to the files that kubectl reads. */
async function loadKubeconfig(kubeconfig: string | undefined): Promise<KubeConfig> {
  // Loading the library takes about a second, which previews and stacks without agents do not need to spend.
  const { KubeConfig } = await loadClient();

  const load = (text: string, directory: string): KubeConfig => {
    const config = new KubeConfig();
    // Like kubectl, tolerate incomplete entries that are not in use.
    config.loadFromString(inlineTokenFiles(text, directory), { onInvalidEntry: "filter" });
    config.makePathsAbsolute(directory);
    return config;
  };

  const path = kubeconfig === undefined ? undefined : findKubeconfigFile(kubeconfig);
  try {
    if (kubeconfig !== undefined && path === undefined) return load(kubeconfig, process.cwd());

    // The first definition of a name wins, as in kubectl. The library's own merge rejects duplicates.
    const merged = new KubeConfig();
    for (const file of path === undefined ? listDefaultKubeconfigs() : [path]) {
      const config = load(readFileSync(file, "utf8"), dirname(resolve(file)));
      merged.clusters.push(...config.clusters);
      merged.users.push(...config.users);
      merged.contexts.push(...config.contexts);
      merged.currentContext ||= config.currentContext;
    }
    return merged;
  } catch (error) {
    // The other lines of a YAML error quote the file, which contains credentials.
    const [summary] = (error as Error).message.split("\n");
    throw new Error(`cannot read the kubeconfig: ${summary}`);
  }
}

/** Replaces each user's `tokenFile`, which the library ignores, by the token in it. */
function inlineTokenFiles(kubeconfig: string, directory: string): string {
  const document = (parse(kubeconfig) ?? {}) as { users?: { user?: { token?: string; tokenFile?: string } }[] };

  for (const { user } of document.users ?? []) {
    const file = user?.tokenFile && resolve(directory, user.tokenFile);
    if (user && file && existsSync(file)) user.token = readFileSync(file, "utf8").trim();
  }
  return JSON.stringify(document);
}

/** Applies the proxy and the CAs of the environment, unless the kubeconfig has its own. */
function applyEnvironment(cluster: Cluster): Cluster {
  const ca = cluster.caData || cluster.caFile ? undefined : readTrustedCas();

  return {
    ...cluster,
    proxyUrl: cluster.proxyUrl ?? findProxy(cluster.server)?.href,
    caData: ca === undefined ? cluster.caData : Buffer.from(ca).toString("base64"),
  };
}

function send(url: URL, options: https.RequestOptions, payload: string): Promise<http.IncomingMessage> {
  return new Promise((onResponse, reject) => {
    const request = (url.protocol === "http:" ? http : https).request(url, options, onResponse);
    request.on("timeout", () => request.destroy(new Error(`no response from ${url.host}`)));
    request.on("error", (error) => reject(nameTlsError(error)));
    request.end(payload);
  });
}

/** @throws ApiError if the response is not a success */
export async function readResponse(response: http.IncomingMessage): Promise<ApiResponse> {
  const { statusCode = 0, headers } = response;
  const bytes = await buffer(response);
  const body = (headers["content-encoding"] === "gzip" ? gunzipSync(bytes) : bytes).toString();
  if (statusCode >= 300) throw new ApiError(statusCode, parseErrorMessage(body) ?? `HTTP status ${statusCode}`);

  return { body, time: headers.date === undefined ? Date.now() : Date.parse(headers.date) };
}

function parseErrorMessage(body: string): string | undefined {
  try {
    return (JSON.parse(body) as { message?: string }).message;
  } catch {
    return undefined;
  }
}
