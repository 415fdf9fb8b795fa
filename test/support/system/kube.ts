/** A Kubernetes cluster on loopback: a real API server, controllers and scheduler, with kubelets simulated by kwok. */
import "reflect-metadata"; // @peculiar/x509 needs this to be loaded first
import * as k8s from "@kubernetes/client-node";
import * as x509 from "@peculiar/x509";
import { ChildProcess, spawn } from "child_process";
import { generateKeyPairSync, webcrypto } from "crypto";
import { closeSync, openSync, readFileSync, rmSync } from "fs";
import { mkdtemp, rm, writeFile } from "fs/promises";
import { tmpdir } from "os";
import { join } from "path";
import { findTool, ToolName } from "../../../hack/tools/find";
import { Pending, poll } from "../../../lib/util/poll";
import { buildKwokConfig, Manifest, KubeletDelays, realNodes, virtualNodes } from "./kube-objects";
import { skipFor } from "../runner/tools";
import { reservePorts } from "../../../cli/tools/ports";
import { logToStderr } from "../../../cli/tools/progress";
import { goEnv } from "../runner/go-runtime";

type Progress = (line: string) => void;

/** Absolute paths of the cluster's binaries, by name. */
type Binaries = Readonly<Record<(typeof clusterTools)[number], string>>;

const clusterTools = [
  "etcd",
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
  "kwok",
] as const satisfies readonly ToolName[];

/** A running cluster. Its nodes are `realNodes` and `virtualNodes`. */
export interface Kube {
  /** Cluster admin credentials for a test's API clients. */
  readonly kubeconfig: k8s.KubeConfig;
  /** The same kubeconfig as a file, for child processes. */
  readonly kubeconfigFile: string;
  readonly objects: k8s.KubernetesObjectApi;
  /**
   * Applies objects sequentially with server-side apply, like Pulumi's provider (field manager "pulumi"). Namespaces go
   * first and workloads last, so the input can be in any order.
   * @returns the API server's warnings, each prefixed with the object that caused it
   * @throws if the API server rejects an object, with its kind, name and the reason
   */
  apply(objects: readonly Manifest[]): Promise<string[]>;
  /** Reads objects without their status, and without the metadata that a controller changes when it updates that. */
  readWithoutStatus(objects: readonly Manifest[]): Promise<object[]>;
  /** Deletes objects and their dependents, workloads first, and waits until all are gone (default 60 s). */
  remove(objects: readonly Manifest[], seconds?: number): Promise<void>;
  /**
   * Retries a check until it stops throwing.
   * @param seconds timeout after which the check's last error is reported; default 60
   * @returns the check's result
   */
  waitFor<T>(condition: string, check: () => Promise<T>, seconds?: number): Promise<T>;
  /** Starts tracking the ready pods that match a label selector. */
  watchPods(namespace: string, labelSelector: string): Promise<PodCount>;
  /** Stops the cluster and removes its files. This also happens on process exit and Ctrl-C. */
  stop(): Promise<void>;
}

export interface PodCount {
  /** Names of the pods that are ready and not being deleted. */
  listReady(): string[];
  /** The lowest number of ready pods since the watch started. */
  getMinReady(): number;
  stop(): void;
}

/**
 * Returns a one-line reason why a cluster cannot run on this host, or undefined if it can. Builds and downloads missing
 * binaries, which takes minutes the first time.
 */
export async function findKubeSkipReason(progress: Progress = logToStderr): Promise<string | undefined> {
  try {
    await resolveBinaries(progress);
    return undefined;
  } catch (error) {
    return `cannot run a Kubernetes cluster: ${(error as Error).message}`;
  }
}

/** For a `before` hook: starts a cluster, or skips the suite and prints the reason. */
export async function startKubeOrSkip(context: Mocha.Context): Promise<Kube> {
  context.timeout("40m"); // a fresh host builds kwok first
  const skipReason = await findKubeSkipReason();
  if (skipReason !== undefined) skipFor(context, skipReason);

  return startKube();
}

/** Starts a cluster and waits until all its nodes are ready. */
export async function startKube(
  delays: KubeletDelays = { start: 300, stop: 200, work: 300 },
  progress: Progress = logToStderr,
): Promise<Kube> {
  return start(await resolveBinaries(progress), delays);
}

/** Starts the API server and the controllers, without nodes. */
export async function startControlPlane(): Promise<Kube> {
  return start(await resolveBinaries(logToStderr, ["etcd", "kube-apiserver", "kube-controller-manager"]));
}

/** @param delays of the simulated kubelets. Undefined for a cluster without nodes. */
async function start(binaries: Binaries, delays?: KubeletDelays): Promise<Kube> {
  const directory = await mkdtemp(join(tmpdir(), "consul-kube-"));
  const processes = new Processes(directory);

  try {
    return await startIn(directory, processes, binaries, delays);
  } catch (error) {
    await processes.stop();
    throw error;
  }
}

async function startIn(
  directory: string,
  processes: Processes,
  binaries: Binaries,
  delays: KubeletDelays | undefined,
): Promise<Kube> {
  const file = (name: string) => join(directory, name);
  const write = (name: string, content: string) => writeFile(file(name), content, { mode: 0o600 });
  const [etcdPort, peerPort, apiPort] = (await reservePorts()).ports;
  const server = `https://127.0.0.1:${apiPort}`;

  const ca = await createCa();
  const serving = await ca.issue([{ CN: ["kube-apiserver"] }], "127.0.0.1");
  const serviceAccountKeys = generateKeyPairSync("ec", { namedCurve: "P-256" });

  const createKubeconfig = async (user: string, group?: string) => {
    const { certificate, key } = await ca.issue([...(group ? [{ O: [group] }] : []), { CN: [user] }]);
    return renderKubeconfig(server, ca.certificate, certificate, key);
  };

  const admin = await createKubeconfig("admin", "system:masters");
  await Promise.all([
    write("ca.crt", ca.certificate),
    write("server.crt", serving.certificate),
    write("server.key", serving.key),
    write("accounts.key", serviceAccountKeys.privateKey.export({ type: "sec1", format: "pem" })),
    write("accounts.pub", serviceAccountKeys.publicKey.export({ type: "spki", format: "pem" })),
    write("admin.json", admin),
    write("egress.json", renderEgressConfig(file("no-proxy.sock"))),
    write("controllers.json", await createKubeconfig("system:kube-controller-manager")),
    write("scheduler.json", await createKubeconfig("system:kube-scheduler")),
  ]);

  processes.start(binaries.etcd, [
    `--data-dir=${file("etcd")}`,
    `--listen-client-urls=http://127.0.0.1:${etcdPort}`,
    `--advertise-client-urls=http://127.0.0.1:${etcdPort}`,
    `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
    `--initial-advertise-peer-urls=http://127.0.0.1:${peerPort}`,
    `--initial-cluster=default=http://127.0.0.1:${peerPort}`,
  ]);

  processes.start(binaries["kube-apiserver"], [
    "--bind-address=127.0.0.1",
    `--secure-port=${apiPort}`,
    // The address of the `kubernetes` Service, which must not be a loopback address. Nothing here uses the Service.
    "--advertise-address=10.16.0.1",
    "--endpoint-reconciler-type=none",
    `--etcd-servers=http://127.0.0.1:${etcdPort}`,
    `--tls-cert-file=${file("server.crt")}`,
    `--tls-private-key-file=${file("server.key")}`,
    `--client-ca-file=${file("ca.crt")}`,
    "--service-account-issuer=https://kubernetes.default.svc",
    `--service-account-key-file=${file("accounts.pub")}`,
    `--service-account-signing-key-file=${file("accounts.key")}`,
    "--service-cluster-ip-range=172.21.0.0/20",
    "--authorization-mode=Node,RBAC",
    "--enable-admission-plugins=NodeRestriction,PodSecurity",
    "--allow-privileged=true",
    "--anonymous-auth=false",
    `--egress-selector-config-file=${file("egress.json")}`,
    // etcd 3.4, which Debian and conda-forge have, is too old for WatchList, and kwok's watches do not fall back by themselves.
    "--feature-gates=WatchList=false,MutatingAdmissionPolicy=true",
    "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
  ]);

  const config = new k8s.KubeConfig();
  config.loadFromString(admin);
  const kube = new RunningKube(config, file("admin.json"), processes);
  await kube.waitFor("the API server becomes ready", async () => {
    if (!(await new k8s.Health(config).readyz({}))) throw new Error("/readyz is not ok");
  });

  processes.start(binaries["kube-controller-manager"], [
    `--kubeconfig=${file("controllers.json")}`,
    "--leader-elect=false",
    "--secure-port=0",
    "--use-service-account-credentials=true",
    // The manager gets a token for each controller at startup: 4 s at the default of 20 requests a second.
    "--kube-api-qps=500",
    "--kube-api-burst=500",
    // A late heartbeat on a busy host would mark a node's pods as not ready, and kwok never reverts that.
    "--node-monitor-grace-period=1h",
    `--service-account-private-key-file=${file("accounts.key")}`,
    `--root-ca-file=${file("ca.crt")}`,
  ]);

  if (delays === undefined) return kube;

  processes.start(binaries["kube-scheduler"], [
    `--kubeconfig=${file("scheduler.json")}`,
    "--leader-elect=false",
    "--secure-port=0",
  ]);

  const kwokConfig = buildKwokConfig(delays).map((document) => JSON.stringify(document));
  await write("kwok.yaml", kwokConfig.join("\n---\n"));
  processes.start(binaries.kwok, [
    `--kubeconfig=${file("admin.json")}`,
    `--config=${file("kwok.yaml")}`,
    "--manage-all-nodes=true",
    "--node-lease-duration-seconds=1200",
  ]);

  const nodes = [...realNodes, ...virtualNodes];
  for (const node of nodes) await kube.objects.create(node);
  await kube.waitFor("all nodes become ready", async () => {
    const { items } = await config.makeApiClient(k8s.CoreV1Api).listNode();
    // The controllers remove the taint once the node is ready. Until then nothing is scheduled on it.
    const ready = items.filter(
      ({ spec, status }) =>
        status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") &&
        !spec?.taints?.some(({ key }) => key === "node.kubernetes.io/not-ready"),
    );
    if (ready.length < nodes.length) throw new Error(`${ready.length} of ${nodes.length} nodes are ready`);
  });

  await kube.waitFor("the default namespace has its service account", () =>
    config.makeApiClient(k8s.CoreV1Api).readNamespacedServiceAccount({ name: "default", namespace: "default" }),
  );

  return kube;
}

/**
 * The addresses of the simulated nodes and pods may exist in this host's network. The API server therefore sends its
 * requests for them to a socket that nothing listens on.
 */
function renderEgressConfig(udsName: string): string {
  const connection = { proxyProtocol: "HTTPConnect", transport: { uds: { udsName } } };
  return JSON.stringify({
    apiVersion: "apiserver.k8s.io/v1beta1",
    kind: "EgressSelectorConfiguration",
    egressSelections: [{ name: "cluster", connection }],
  });
}

class RunningKube implements Kube {
  readonly objects: k8s.KubernetesObjectApi;

  constructor(
    readonly kubeconfig: k8s.KubeConfig,
    readonly kubeconfigFile: string,
    private readonly processes: Processes,
  ) {
    this.objects = k8s.KubernetesObjectApi.makeApiClient(kubeconfig);
  }

  readWithoutStatus(objects: readonly Manifest[]): Promise<object[]> {
    const read = async (manifest: Manifest): Promise<object> => {
      const object = await this.objects.read(structuredClone(manifest));
      delete object.metadata?.resourceVersion;
      delete object.metadata?.managedFields;
      return { ...object, status: undefined };
    };
    return Promise.all(objects.map(read));
  }

  async apply(objects: readonly Manifest[]): Promise<string[]> {
    const ordered = sortForApply(objects);
    const [first] = ordered;
    if (first === undefined) return [];
    let current = first;
    const warnings: string[] = [];

    const client = createObjectClient(this.kubeconfig, {
      pre: (request) => {
        // The client would drop unknown fields. A misspelled field must reach the server.
        if (request.getHttpMethod() === k8s.HttpMethod.PATCH) request.setBody(JSON.stringify(current));
        return Promise.resolve(request);
      },
      post: (response) => {
        const header = response.headers.warning ?? "";
        for (const [, text = ""] of header.matchAll(/\d{3} \S+ "((?:[^"\\]|\\.)*)"/g)) {
          warnings.push(`${formatName(current)}: ${text.replace(/\\(.)/g, "$1")}`);
        }
        return Promise.resolve(response);
      },
    });

    for (const object of ordered) {
      current = structuredClone(object);
      await client
        .patch(current, undefined, undefined, "pulumi", undefined, k8s.PatchStrategy.ServerSideApply)
        .catch((error: unknown) => {
          throw new Error(`${formatName(object)} was rejected: ${describeError(error)}`, { cause: error });
        });
    }

    return warnings;
  }

  async remove(objects: readonly Manifest[], seconds = 60): Promise<void> {
    const reversed = sortForApply(objects).reverse();
    for (const object of reversed) {
      await this.objects
        .delete(structuredClone(object), undefined, undefined, undefined, undefined, "Foreground")
        .catch(ignoreNotFound);
    }

    for (const object of reversed) {
      await this.waitFor(
        `${formatName(object)} is gone`,
        async () => {
          if (await this.objects.read(structuredClone(object)).catch(ignoreNotFound)) {
            throw new Error("it still exists");
          }
        },
        seconds,
      );
    }
  }

  async waitFor<T>(condition: string, check: () => Promise<T>, seconds = 60): Promise<T> {
    const attempt = async () => {
      this.processes.assertRunning();
      try {
        return await check();
      } catch (error) {
        return new Pending(`timed out after ${seconds} s waiting until ${condition}: ${describeError(error)}`, error);
      }
    };
    return poll<T>(attempt, { timeoutMs: seconds * 1000, intervalMs: 100 });
  }

  async watchPods(namespace: string, labelSelector: string): Promise<PodCount> {
    const pods = this.kubeconfig.makeApiClient(k8s.CoreV1Api);
    const ready = new Set<string>();
    let minReady = Infinity;

    const informer = k8s.makeInformer(
      this.kubeconfig,
      `/api/v1/namespaces/${namespace}/pods`,
      () => pods.listNamespacedPod({ namespace, labelSelector }),
      labelSelector,
    );

    const updatePod = ({ metadata, status }: k8s.V1Pod, deleted: boolean) => {
      const isReady = status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") ?? false;
      const name = metadata?.name ?? "";
      if (isReady && !deleted && metadata?.deletionTimestamp === undefined) ready.add(name);
      else ready.delete(name);
      minReady = Math.min(minReady, ready.size);
    };

    informer.on("add", (pod) => updatePod(pod, false));
    informer.on("update", (pod) => updatePod(pod, false));
    informer.on("delete", (pod) => updatePod(pod, true));
    await informer.start();
    // The initial list arrived one pod at a time, so reset the minimum.
    minReady = ready.size;
    return { listReady: () => [...ready], getMinReady: () => minReady, stop: () => void informer.stop() };
  }

  async stop(): Promise<void> {
    await this.processes.stop();
  }
}

/** The cluster's processes and their directory. */
class Processes {
  private readonly running: { readonly name: string; readonly child: ChildProcess }[] = [];
  private failure: Error | undefined;
  private stopping = false;

  constructor(private readonly directory: string) {
    process.once("exit", this.onExit);
    for (const signal of signals) process.once(signal, this.onSignal);
  }

  start(binary: string, args: readonly string[]): void {
    const name = binary.slice(binary.lastIndexOf("/") + 1);
    const log = join(this.directory, `${name}.log`);
    const output = openSync(log, "a", 0o600);
    // Debian's etcd refuses to run on arm64 without this variable.
    const env = { PATH: process.env.PATH, ...goEnv, ETCD_UNSUPPORTED_ARCH: process.arch };
    // With setpriv the kernel kills the child when this process is killed and cannot clean up.
    const argv = ["--pdeathsig", "KILL", binary, ...args];
    const child = spawn("setpriv", argv, { cwd: this.directory, env, stdio: ["ignore", output, output] });
    closeSync(output);
    this.running.push({ name, child });
    child.once("error", (error) => (this.failure ??= error));

    child.once("exit", (code, signal) => {
      if (this.stopping) return;
      const lastLines = readFileSync(log, "utf8").trimEnd().split("\n").slice(-5).join("\n  ");
      this.failure ??= new Error(`${name} exited unexpectedly (${code ?? signal ?? ""}). Log tail:\n  ${lastLines}`);
    });
  }

  /** @throws if a process has exited unexpectedly */
  assertRunning(): void {
    if (this.failure) throw this.failure;
  }

  /** Stops the processes in reverse order, so that none loses a dependency. Kills any that ignore SIGTERM. */
  async stop(): Promise<void> {
    this.stopping = true;
    for (const { child } of [...this.running].reverse()) {
      if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) continue;
      const exited = new Promise((resolve) => child.once("exit", resolve));
      child.kill("SIGTERM");
      const timer = setTimeout(() => child.kill("SIGKILL"), 3_000);
      await exited;
      clearTimeout(timer);
    }

    process.off("exit", this.onExit);
    for (const signal of signals) process.off(signal, this.onSignal);
    await rm(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  private readonly onExit = () => {
    this.stopping = true;
    for (const { child } of this.running) child.kill("SIGKILL");
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  };

  private readonly onSignal = (signal: NodeJS.Signals) => process.exit(signal === "SIGINT" ? 130 : 143);
}

const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Finds or builds all binaries. Only the first call is slow. */
async function resolveBinaries(progress: Progress, tools: readonly ToolName[] = clusterTools): Promise<Binaries> {
  if (process.platform !== "linux") throw new Error(`Linux is required, but this is ${process.platform}`);

  const found: Record<string, string> = {};
  for (const tool of tools) found[tool] = await findTool(tool, progress);
  return found as Binaries;
}

/** Creates a CA for one test run. All certificates and keys are PEM. */
async function createCa() {
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const generateKeys = () => webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const day = 24 * 3600 * 1000;
  const validity = { notBefore: new Date(Date.now() - 3600_000), notAfter: new Date(Date.now() + day) };
  const keys = await generateKeys();

  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    ...validity,
    name: "CN=kube-ca",
    keys,
    signingAlgorithm: algorithm,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
    ],
  });

  /** Issues a server certificate for an address, or a client certificate if there is no address. */
  async function issue(subject: x509.JsonName, address?: string): Promise<{ certificate: string; key: string }> {
    const subjectKeys = await generateKeys();
    const usage = address === undefined ? x509.ExtendedKeyUsage.clientAuth : x509.ExtendedKeyUsage.serverAuth;
    const names =
      address === undefined
        ? []
        : [
            { type: "ip" as const, value: address },
            { type: "dns" as const, value: "localhost" },
          ];

    const issued = await x509.X509CertificateGenerator.create({
      ...validity,
      subject,
      issuer: certificate.subject,
      publicKey: subjectKeys.publicKey,
      signingKey: keys.privateKey,
      signingAlgorithm: algorithm,
      extensions: [
        new x509.ExtendedKeyUsageExtension([usage]),
        ...(names.length > 0 ? [new x509.SubjectAlternativeNameExtension(names)] : []),
      ],
    });

    const key = x509.PemConverter.encode(
      await webcrypto.subtle.exportKey("pkcs8", subjectKeys.privateKey),
      "PRIVATE KEY",
    );
    return { certificate: issued.toString("pem"), key };
  }

  return { certificate: certificate.toString("pem"), issue };
}

/** Renders a kubeconfig as JSON, which is also valid YAML. */
function renderKubeconfig(server: string, ca: string, certificate: string, key: string): string {
  const base64 = (text: string) => Buffer.from(text).toString("base64");
  return JSON.stringify({
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "test", cluster: { server, "certificate-authority-data": base64(ca) } }],
    users: [{ name: "test", user: { "client-certificate-data": base64(certificate), "client-key-data": base64(key) } }],
    contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    "current-context": "test",
  });
}

/** Like KubeConfig.makeApiClient, with middleware for requests and responses. */
function createObjectClient(config: k8s.KubeConfig, middleware: k8s.Middleware): k8s.KubernetesObjectApi {
  const server = config.getCurrentCluster()?.server ?? "";
  return new k8s.KubernetesObjectApi(
    k8s.createConfiguration({
      baseServer: new k8s.ServerConfiguration(server, {}),
      authMethods: { default: config },
      promiseMiddleware: [middleware],
    }),
  );
}

function sortForApply(objects: readonly Manifest[]): Manifest[] {
  const workloads = ["DaemonSet", "Deployment", "Job", "Pod", "StatefulSet"];
  const rank = ({ kind }: Manifest) => (kind === "Namespace" ? 0 : workloads.includes(kind) ? 2 : 1);
  return [...objects].sort((a, b) => rank(a) - rank(b));
}

function formatName({ kind, metadata }: Manifest): string {
  return [kind, metadata.namespace, metadata.name].filter(Boolean).join(" ");
}

/** Returns the API server's message, the last line of a command's stderr, or the error's message. */
function describeError(error: unknown): string {
  if (error instanceof k8s.ApiException) {
    const body: unknown = typeof error.body === "string" ? JSON.parse(error.body) : error.body;
    return (body as { message?: string }).message ?? error.message;
  }
  const { stderr, message } = error as Error & { stderr?: string };
  return stderr?.trim().split("\n").at(-1) ?? message;
}

export function ignoreNotFound(error: unknown): undefined {
  if (!(error instanceof k8s.ApiException && error.code === 404)) throw error;
  return undefined;
}
