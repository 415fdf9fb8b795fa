// Every use of kubectl. A function that fails throws the last line of kubectl's standard error.

import { spawn } from "child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { homedir, tmpdir } from "os";
import { join, resolve } from "path";
import type { Pod } from "./pod";
import { execute } from "../transport/execute";

/** How to reach a cluster. Without a kubeconfig, the user's own is used. */
export interface KubectlOptions {
  readonly namespace: string;
  /** The contents or the path of a kubeconfig file. */
  readonly kubeconfig?: string | undefined;
  readonly context?: string | undefined;
}

/** The flags and the environment that point kubectl at a cluster and a namespace. */
interface KubectlInvocation {
  readonly args: string[];
  readonly env: NodeJS.ProcessEnv;
  /** Deletes the temporary kubeconfig, if there is one. Also runs when this process exits. */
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
 * Pulumi's provider accepts a kubeconfig as a path too.
 * @returns the absolute path, or undefined if `kubeconfig` is the contents of a file
 * @throws if it is the path of a file that does not exist
 */
export function findKubeconfigFile(kubeconfig: string): string | undefined {
  const path = resolve(kubeconfig.replace(/^~(?=\/)/, homedir()));
  if (existsSync(path)) return path;

  const looksLikePath = /[/.]/.test(kubeconfig) && !/[\n:]/.test(kubeconfig);
  if (!looksLikePath) return undefined;

  // The value is not quoted, because it may be a kubeconfig in base64.
  throw new Error(
    "consul:cluster.kubeconfig is neither a kubeconfig nor the path of a file on this machine. " +
      "Set it with `pulumi config set --secret --path consul:cluster.kubeconfig < FILE`",
  );
}

/** If the options have the contents of a kubeconfig, writes them to a temporary file. */
function prepareKubectl(cluster: KubectlOptions): KubectlInvocation {
  const { namespace, kubeconfig, context } = cluster;
  const env = { ...process.env };

  let tempDirectory: string | undefined;
  const cleanUp = (): void => {
    process.off("exit", cleanUp);
    if (tempDirectory !== undefined) rmSync(tempDirectory, { recursive: true, force: true });
  };
  process.once("exit", cleanUp);

  try {
    const file = kubeconfig === undefined ? undefined : findKubeconfigFile(kubeconfig);
    if (file !== undefined) {
      env.KUBECONFIG = file;
    } else if (kubeconfig !== undefined) {
      tempDirectory = mkdtempSync(join(tmpdir(), "consul-kubeconfig-"));
      env.KUBECONFIG = join(tempDirectory, "config");
      writeFileSync(env.KUBECONFIG, kubeconfig, { mode: 0o600 });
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
    const invocation = prepareKubectl(cluster);
    const options = { input, seconds, env: invocation.env };
    return await execute("kubectl", [...invocation.args, ...args], options).finally(invocation.cleanUp);
  } catch (error) {
    throw new Error(`kubectl ${args[0] ?? ""}: ${(error as Error).message}`, { cause: error });
  }
}

/** Finds the only context for an ACK cluster in the user's kubeconfig. ACK context names end with the cluster ID. */
export async function findAckContext(ackClusterId: string): Promise<string | undefined> {
  const options = { input: "", seconds: 10, env: process.env };
  const output = await execute("kubectl", ["config", "get-contexts", "-o", "name"], options).catch(() => "");

  const matches = output.split("\n").filter((name) => name.endsWith(ackClusterId));
  return matches.length === 1 ? matches[0] : undefined;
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
  const { args, env, cleanUp } = prepareKubectl(cluster);
  const command = [...args, "port-forward", "--address=127.0.0.1", `pod/${pod}`, `:${port}`];
  const child = spawn("kubectl", command, { env, stdio: ["ignore", "pipe", "pipe"] });
  const stop = (): void => void child.kill();
  process.once("exit", stop);

  const localPort = new Promise<number>((onListening, reject) => {
    let stderr = "";
    child.stderr.on("data", (chunk: Buffer) => {
      stderr = `${stderr}${chunk.toString()}`.slice(-maxStderrLength);
    });
    child.stdout.on("data", (chunk: Buffer) => {
      const chosen = /127\.0\.0\.1:(\d+) ->/.exec(chunk.toString())?.[1];
      if (chosen !== undefined) onListening(Number(chosen));
    });

    child.once("error", (cause) => reject(new Error("kubectl is not on PATH", { cause })));
    child.once("close", () => {
      cleanUp();
      process.off("exit", stop);
      onExit();
      reject(new Error(`kubectl port-forward: ${stderr.trim().split("\n").at(-1) ?? "exited unexpectedly"}`));
    });
  });
  return { localPort, stop };
}
