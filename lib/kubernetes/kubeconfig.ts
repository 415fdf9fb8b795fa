// Reads kubeconfigs without the client library, which takes too long to load for every preview.
import { existsSync, readFileSync } from "fs";
import { homedir } from "os";
import { delimiter, dirname, join, resolve } from "path";
import { parse } from "yaml";
import { findKubeconfigFile, KubectlOptions } from "./kubectl";

interface ClusterEntry {
  readonly server?: string;
  readonly "certificate-authority"?: string;
  readonly "certificate-authority-data"?: string;
}

interface UserEntry {
  readonly token?: string;
  readonly "client-certificate-data"?: string;
  readonly "client-key-data"?: string;
}

interface Kubeconfig {
  readonly "current-context"?: string;
  readonly contexts?: readonly { name: string; context?: { cluster?: string; user?: string } }[];
  readonly clusters?: readonly { name: string; cluster?: ClusterEntry }[];
  readonly users?: readonly { name: string; user?: UserEntry }[];
}

export interface ActiveContext {
  readonly cluster: ClusterEntry;
  readonly user: UserEntry;
  /** PEM. Empty if the system's CAs verify the server. */
  readonly caBundle: string;
}

export type ConnectOptions = Pick<KubectlOptions, "kubeconfig" | "context">;

/** The files that kubectl reads. */
export function listDefaultKubeconfigs(): string[] {
  const listed = (process.env.KUBECONFIG ?? "").split(delimiter).filter((file) => file !== "");
  const files = listed.length > 0 ? listed : [join(homedir(), ".kube", "config")];
  return files.filter((file) => existsSync(file));
}

/** @returns undefined if the kubeconfig is invalid or lacks the context. Whatever connects with it reports why. */
export function findActiveContext(options: ConnectOptions): ActiveContext | undefined {
  try {
    return readActiveContext(options);
  } catch {
    return undefined;
  }
}

/** The first definition of a name wins, as in kubectl. */
function readActiveContext({ kubeconfig, context }: ConnectOptions): ActiveContext | undefined {
  const documents = readDocuments(kubeconfig);
  const contextName = context ?? documents.map((document) => document["current-context"]).find(Boolean);
  const names = documents.flatMap(({ contexts }) => contexts ?? []).find(({ name }) => name === contextName)?.context;
  const user = documents.flatMap(({ users }) => users ?? []).find(({ name }) => name === names?.user)?.user ?? {};

  for (const { clusters, directory } of documents) {
    const cluster = clusters?.find(({ name }) => name === names?.cluster)?.cluster;
    if (typeof cluster?.server === "string") return { cluster, user, caBundle: readCaBundle(cluster, directory) };
  }
  return undefined;
}

function readDocuments(kubeconfig: string | undefined): (Kubeconfig & { directory: string })[] {
  const path = kubeconfig === undefined ? undefined : findKubeconfigFile(kubeconfig);
  if (kubeconfig !== undefined && path === undefined) return [{ ...parseDocument(kubeconfig), directory: "." }];

  const files = path === undefined ? listDefaultKubeconfigs() : [path];
  return files.map((file) => ({ ...parseDocument(readFileSync(file, "utf8")), directory: dirname(file) }));
}

function parseDocument(text: string): Kubeconfig {
  // A warning would quote the file, which contains credentials. Like kubectl, read `yes` as true.
  return parse(text, { logLevel: "error", version: "1.1" }) as Kubeconfig;
}

function readCaBundle(cluster: ClusterEntry, directory: string): string {
  const { "certificate-authority": file, "certificate-authority-data": data = "" } = cluster;
  return file ? readFileSync(resolve(directory, file), "utf8") : Buffer.from(data, "base64").toString();
}

/** Makes a context the current one. Undefined unless `kubeconfig` is the contents of a file that has the context. */
export function selectContext(kubeconfig: string, context: string): string | undefined {
  if (!findActiveContext({ kubeconfig, context }) || findKubeconfigFile(kubeconfig) !== undefined) return undefined;
  return JSON.stringify({ ...parseDocument(kubeconfig), "current-context": context });
}

const execApiVersion = "client.authentication.k8s.io/v1";

/** Renders a kubeconfig that has no credentials. Clients get them from a command. */
export function renderExecKubeconfig(cluster: ClusterEntry, command: string, args: readonly string[]): string {
  const name = "default";
  return JSON.stringify({
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name, cluster }],
    users: [{ name, user: { exec: { apiVersion: execApiVersion, command, args, interactiveMode: "Never" } } }],
    contexts: [{ name, context: { cluster: name, user: name } }],
    "current-context": name,
  });
}

/** Renders what such a command prints. Undefined if the kubeconfig has neither a client certificate nor a token. */
export function renderExecCredential(kubeconfig: string): string | undefined {
  const user = findActiveContext({ kubeconfig })?.user ?? {};
  const decode = (data?: string): string | undefined => data && Buffer.from(data, "base64").toString();

  const status = {
    token: user.token,
    clientCertificateData: decode(user["client-certificate-data"]),
    clientKeyData: decode(user["client-key-data"]),
  };
  if (!status.token && !status.clientKeyData) return undefined;

  return JSON.stringify({ apiVersion: execApiVersion, kind: "ExecCredential", status });
}
