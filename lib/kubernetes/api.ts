import type { Cluster, KubeConfig } from "@kubernetes/client-node";
import { existsSync, readFileSync } from "fs";
import * as http from "http";
import * as https from "https";
import { resolve } from "path";
import { buffer } from "stream/consumers";
import { gunzipSync } from "zlib";
import { connectOptions, nameFailedAddresses } from "../util/connect";
import { readTrustedCas, TunnelingAgent } from "../util/https-agent";
import { findProxy } from "../util/proxy";
import { getPluginCredential } from "./credential-plugin";
import { ConnectOptions, findActiveContext, KubeconfigDocument, readDocuments } from "./kubeconfig";
import { nameTlsError } from "./tls-error";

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

    const request = { ...connectOptions, method, headers, timeout: idleTimeoutMs };
    // This may wait for the user to log in, so the timeout starts afterwards.
    await authorize(request);
    return readResponse(await send(url, { ...request, signal: AbortSignal.timeout(requestTimeoutMs) }, payload));
  };
}

export async function loadEndpoint({ kubeconfig, context }: ConnectOptions): Promise<Endpoint> {
  const config = await loadKubeconfig(kubeconfig);
  if (context !== undefined) config.setCurrentContext(context);

  const cluster = config.getCurrentCluster();
  if (!cluster) {
    throw new Error(`the kubeconfig has no context "${config.getCurrentContext()}". Check consul:cluster.context`);
  }

  const server = cluster.server.replace(/\/$/, "");

  // Like kubectl, accept plain HTTP, as `kubectl proxy` serves it, but send no credentials there.
  if (server.startsWith("http:") && !cluster.skipTLSVerify) {
    return { server, authorize: () => Promise.resolve() };
  }
  config.clusters = [applyEnvironment(cluster)];
  const proxy = URL.parse(config.getCurrentCluster()?.proxyUrl ?? "") ?? undefined;
  const isTunnelable = server.startsWith("https:") && !proxy?.protocol.startsWith("socks");

  // The library would hide a credential plugin's request to log in, and run the plugin for every request.
  config.users = config.users.map((user) => ({ ...user, exec: undefined }));
  const active = findActiveContext({ kubeconfig, context });

  const authorize = async (request: https.RequestOptions): Promise<void> => {
    const { token, clientCertificateData, clientKeyData } = (active && (await getPluginCredential(active))) ?? {};
    if (token) request.headers = Object.assign(request.headers ?? {}, { Authorization: `Bearer ${token}` });
    if (clientKeyData) Object.assign(request, { cert: clientCertificateData, key: clientKeyData });

    // Like kubectl, trust the cluster's CA even if it is an intermediate.
    request.allowPartialTrustChain = true;
    await config.applyToHTTPSOptions(request);

    // The library's agent keeps the first client certificate, and its tunnels can fail with "socket hang up".
    if (isTunnelable) request.agent = new TunnelingAgent(() => proxy);
  };
  return { server, authorize };
}

/** @param kubeconfig the contents or the path of a kubeconfig. Defaults to the files that kubectl reads. */
async function loadKubeconfig(kubeconfig: string | undefined): Promise<KubeConfig> {
  // Loading the library takes about a second, which previews and stacks without agents do not need to spend.
  const { KubeConfig } = await import("@kubernetes/client-node");

  // The first definition of a name wins, as in kubectl. The library's own merge rejects duplicates.
  const merged = new KubeConfig();
  for (const document of readDocuments(kubeconfig)) {
    const config = new KubeConfig();
    // Like kubectl, tolerate incomplete entries that are not in use.
    config.loadFromString(inlineTokenFiles(document), { onInvalidEntry: "filter" });
    config.makePathsAbsolute(document.directory);

    merged.clusters.push(...config.clusters);
    merged.users.push(...config.users);
    merged.contexts.push(...config.contexts);
    merged.currentContext ||= config.currentContext;
  }
  return merged;
}

/** Replaces each user's `tokenFile`, which the library ignores, by the token in it. */
function inlineTokenFiles(document: KubeconfigDocument): string {
  const users = document.users?.map(({ name, user }) => {
    const file = user?.tokenFile && resolve(document.directory, user.tokenFile);
    return { name, user: file && existsSync(file) ? { ...user, token: readFileSync(file, "utf8").trim() } : user };
  });
  return JSON.stringify({ ...document, users });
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
    request.on("error", (error) => reject(nameTlsError(nameFailedAddresses(error))));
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
