// Every use of kubectl. The API client in api.ts cannot replace it: the two need different RBAC verbs, and users have
// granted their roles for these. A function that fails throws the last line of kubectl's standard error.

import { spawn } from "child_process";
import { mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { delimiter, join } from "path";
import { getPluginCredential } from "./credential-plugin";
import { ConnectOptions, findActiveContext, findKubeconfigFile, listDefaultKubeconfigs } from "./kubeconfig";
import type { Pod } from "./pod";
import { execute } from "../transport/execute";
import { streamLines, StreamOptions } from "../transport/stream";

export interface KubectlOptions extends ConnectOptions {
  readonly namespace: string;
}

/** The flags and the environment that point kubectl at a cluster and a namespace. */
interface KubectlInvocation {
  readonly args: string[];
  readonly env: NodeJS.ProcessEnv;
  /** Deletes the temporary kubeconfigs, if there are any. Also runs when this process exits. */
  readonly cleanUp: () => void;
}

interface KubectlRunOptions {
  /** Written to standard input. */
  readonly input?: string;
  /** The timeout. Defaults to 30. */
  readonly seconds?: number;
}

export interface LogQuery {
  /** The number of lines from the end, or -1 for all. */
  readonly tail: number;
  /** RFC 3339. The API server rounds it down to a second. */
  readonly sinceTime?: string | undefined;
  /** Reads the log from before the last restart. */
  readonly previous?: boolean | undefined;
}

export interface PortForward {
  /** The port on 127.0.0.1 that kubectl chose. */
  readonly localPort: Promise<number>;
  readonly stop: () => void;
}

/** For output that grows with the cluster or with a log. */
const largeOutput: KubectlRunOptions = { seconds: 120 };

const maxStderrLength = 2000;

/**
 * Renders a kubeconfig whose user has what its credential plugin returned. Undefined if there is no plugin.
 * kubectl could run the plugin itself, but its standard streams are ours, so nobody would see a request to log in.
 */
async function renderPluginUser(cluster: KubectlOptions): Promise<string | undefined> {
  const active = findActiveContext(cluster);
  const credential = active && (await getPluginCredential(active));
  if (!active || !credential) return undefined;

  const encode = (pem?: string): string | undefined => pem && Buffer.from(pem).toString("base64");
  const user = {
    ...active.user,
    exec: undefined,
    token: credential.token,
    "client-certificate-data": encode(credential.clientCertificateData),
    "client-key-data": encode(credential.clientKeyData),
  };
  return JSON.stringify({ apiVersion: "v1", kind: "Config", users: [{ name: active.userName, user }] });
}

/** Writes the kubeconfigs that exist only in memory to temporary files. */
async function prepareKubectl(cluster: KubectlOptions): Promise<KubectlInvocation> {
  const { namespace, kubeconfig, context } = cluster;
  const pluginUser = await renderPluginUser(cluster);
  const env = { ...process.env };

  let tempDirectory: string | undefined;
  const cleanUp = (): void => {
    process.off("exit", cleanUp);
    if (tempDirectory !== undefined) rmSync(tempDirectory, { recursive: true, force: true });
  };
  process.once("exit", cleanUp);

  const writeTempFile = (name: string, contents: string): string => {
    tempDirectory ??= mkdtempSync(join(tmpdir(), "consul-kubeconfig-"));
    writeFileSync(join(tempDirectory, name), contents, { mode: 0o600 });
    return join(tempDirectory, name);
  };

  try {
    if (kubeconfig !== undefined) {
      env.KUBECONFIG = findKubeconfigFile(kubeconfig) ?? writeTempFile("config", kubeconfig);
    }
    if (pluginUser !== undefined) {
      // The first definition of a user wins.
      const files = kubeconfig === undefined ? listDefaultKubeconfigs() : [env.KUBECONFIG];
      env.KUBECONFIG = [writeTempFile("user", pluginUser), ...files].join(delimiter);
    }

    const contextFlags = context === undefined ? [] : [`--context=${context}`];
    return { args: [...contextFlags, `--namespace=${namespace}`], env, cleanUp };
  } catch (error) {
    cleanUp();
    throw error;
  }
}

/** Runs kubectl in the cluster's Consul namespace and returns its standard output. */
async function run(
  cluster: KubectlOptions,
  args: readonly string[],
  { input = "", seconds = 30 }: KubectlRunOptions = {},
): Promise<string> {
  try {
    const invocation = await prepareKubectl(cluster);
    const options = { input, seconds, env: invocation.env };
    return await execute("kubectl", [...invocation.args, ...args], options).finally(invocation.cleanUp);
  } catch (error) {
    throw new Error(`kubectl ${args[0] ?? ""}: ${(error as Error).message}`, { cause: error });
  }
}

export async function getObject<T>(cluster: KubectlOptions, kind: string, name: string): Promise<T> {
  return JSON.parse(await run(cluster, ["get", kind, name, "-o", "json"])) as T;
}

export async function createObject(cluster: KubectlOptions, object: object): Promise<void> {
  await run(cluster, ["create", "-f", "-"], { input: JSON.stringify(object) });
}

/** Succeeds if the object does not exist. */
export async function deleteObject(
  cluster: KubectlOptions,
  kind: string,
  name: string,
  { wait = true } = {},
): Promise<void> {
  await run(cluster, ["delete", kind, name, "--ignore-not-found", ...(wait ? [] : ["--wait=false"])]);
}

/** Returns all objects of a kind as a table for people to read. */
export function getTable(cluster: KubectlOptions, kind: string): Promise<string> {
  return run(cluster, ["get", kind, "-o", "wide"], largeOutput);
}

export async function listPods(cluster: KubectlOptions, labelSelector?: string): Promise<Pod[]> {
  const output =
    labelSelector === undefined
      ? await run(cluster, ["get", "pods", "-o", "json"], largeOutput)
      : await run(cluster, ["get", "pods", "-l", labelSelector, "-o", "json"]);
  return (JSON.parse(output) as { items: Pod[] }).items;
}

export function describePods(cluster: KubectlOptions, names: readonly string[]): Promise<string> {
  return run(cluster, ["describe", "pods", ...names], largeOutput);
}

export async function waitUntilPodReady(cluster: KubectlOptions, pod: string, seconds: number): Promise<void> {
  await run(cluster, ["wait", `pod/${pod}`, "--for=condition=Ready", `--timeout=${seconds}s`], {
    seconds: seconds + 10,
  });
}

export async function addEphemeralContainer(cluster: KubectlOptions, pod: Pod, container: object): Promise<void> {
  const { metadata, spec } = pod;
  // Without a resourceVersion, so that the kubelet's status updates cause no conflict.
  const body = {
    ...pod,
    metadata: { ...metadata, resourceVersion: undefined },
    spec: { ...spec, ephemeralContainers: [...(spec.ephemeralContainers ?? []), container] },
  };
  const path = `/api/v1/namespaces/${cluster.namespace}/pods/${metadata.name}/ephemeralcontainers`;
  await run(cluster, ["replace", "--raw", path, "-f", "-"], { input: JSON.stringify(body) });
}

/** Runs a script in the container "consul". It is sent on standard input, so it may contain secrets. */
export function execScript(cluster: KubectlOptions, pod: string, script: string, seconds: number): Promise<string> {
  return run(cluster, ["exec", "-i", pod, "-c", "consul", "--", "sh"], { input: script, seconds });
}

/** Like `execScript`, for a script that runs until its standard input ends. It is an argument, so it is not secret. */
export async function streamScript(
  cluster: KubectlOptions,
  pod: string,
  script: string,
  options: StreamOptions,
): Promise<void> {
  const { args, env, cleanUp } = await prepareKubectl(cluster);
  try {
    await streamLines("kubectl", [...args, "exec", "-i", pod, "-c", "consul", "--", "sh", "-c", script], env, options);
  } finally {
    cleanUp();
  }
}

/** Reads the log of the container "consul". Each line starts with its time. */
export function readConsulLog(
  cluster: KubectlOptions,
  pod: string,
  { tail, sinceTime, previous }: LogQuery,
): Promise<string> {
  const container = ["--container=consul", ...(previous ? ["--previous"] : [])];
  const range = [`--tail=${tail}`, ...(sinceTime === undefined ? [] : [`--since-time=${sinceTime}`])];
  return run(cluster, ["logs", pod, ...container, "--timestamps", ...range], largeOutput);
}

/** Reads the logs of all containers. Each line starts with its time. */
export function readPodLogs(
  cluster: KubectlOptions,
  pod: string,
  { tail, previous }: Omit<LogQuery, "sinceTime">,
): Promise<string> {
  const flags = ["--all-containers", `--tail=${tail}`, "--timestamps", ...(previous ? ["--previous"] : [])];
  return run(cluster, ["logs", `pod/${pod}`, ...flags]);
}

export async function createJobFromCronJob(cluster: KubectlOptions, job: string, cronJob: string): Promise<void> {
  await run(cluster, ["create", "job", job, `--from=cronjob/${cronJob}`]);
}

export async function readLastJobLogLine(cluster: KubectlOptions, job: string): Promise<string> {
  return (await run(cluster, ["logs", `job/${job}`, "--tail=1"])).trim();
}

/** @throws if the PersistentVolumeClaim does not exist */
export function getClaimPhase(cluster: KubectlOptions, claim: string): Promise<string> {
  return run(cluster, ["get", "pvc", claim, "-o", "jsonpath={.status.phase}"]);
}

/** Whether the PersistentVolumeClaim exists and has a volume. */
export async function hasVolume(cluster: KubectlOptions, claim: string): Promise<boolean> {
  const args = ["get", "persistentvolumeclaim", claim, "--ignore-not-found", "-o", "jsonpath={.spec.volumeName}"];
  return (await run(cluster, args)).trim() !== "";
}

/** Runs until it is stopped, the pod goes away or this process exits. */
export function forwardPort(cluster: KubectlOptions, pod: string, port: number, onExit: () => void): PortForward {
  const stopped = new AbortController();
  const stop = (): void => stopped.abort();

  function start({ args, env, cleanUp }: KubectlInvocation): Promise<number> {
    const command = [...args, "port-forward", "--address=127.0.0.1", `pod/${pod}`, `:${port}`];
    const child = spawn("kubectl", command, { env, stdio: ["ignore", "pipe", "pipe"], signal: stopped.signal });
    process.once("exit", stop);

    return new Promise<number>((onListening, reject) => {
      let stderr = "";
      child.stderr.on("data", (chunk: Buffer) => {
        stderr = `${stderr}${chunk.toString()}`.slice(-maxStderrLength);
      });
      child.stdout.on("data", (chunk: Buffer) => {
        const chosen = /127\.0\.0\.1:(\d+) ->/.exec(chunk.toString())?.[1];
        if (chosen !== undefined) onListening(Number(chosen));
      });

      child.on("error", (cause) => {
        if (!stopped.signal.aborted) reject(new Error("kubectl is not on PATH", { cause }));
      });
      child.once("close", () => {
        cleanUp();
        process.off("exit", stop);
        onExit();
        reject(new Error(`kubectl port-forward: ${stderr.trim().split("\n").at(-1) ?? "exited unexpectedly"}`));
      });
    });
  }

  const localPort = prepareKubectl(cluster).then(start, (error: unknown) => {
    onExit();
    throw error;
  });
  return { localPort, stop };
}
