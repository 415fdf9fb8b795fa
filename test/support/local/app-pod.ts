import { ChildProcess, execFile, spawn } from "child_process";
import { once } from "events";
import { request } from "http";
import { promisify } from "util";
import { EnvVar } from "../../../components/kubernetes/apps/app-access";
import { buildAppAccess, buildAppEnvironment } from "../../../components/kubernetes/apps/app-environment";
import { buildHookVariables, buildInitContainer, containerHooks } from "../../../components/kubernetes/apps/app-hooks";
import { SpringDiscovery } from "../../../lib/apps/spring-environment";
import { agentEndpoint } from "../../../lib/apps/endpoint";
import { createTempDir } from "../runner/temp-dir";

// Simulates application pods with local processes. Each has a node and its own address, and is restarted if it exits.

/** Returns the `env` of a pod spec, as consul:apps generates it for an application. */
export function buildAppEnv(name: string, springDiscovery: SpringDiscovery = "none"): readonly EnvVar[] {
  const token = { namespace: "shop", secretName: `${name}-consul-token`, key: "token", accessorId: "" };
  return buildAppAccess(token, agentEndpoint, { name, springDiscovery }, `${name}-consul-access`).environment;
}

/** Adds what a container's `envFrom` would give it. A process has no Service, so the address is that of its node. */
export function expandEnvFrom({
  envFrom,
  env = [],
}: {
  envFrom?: unknown;
  env?: readonly EnvVar[];
}): readonly EnvVar[] {
  return envFrom === undefined ? env : [...buildAppEnvironment(), ...env];
}

/** Resolves a container's `env` as the kubelet does. Every Secret reference resolves to `token`. */
export function resolvePodEnv(
  { node, pod, token }: { node: string; pod: string; token: string },
  variables: readonly EnvVar[] = buildAppEnv("app"),
): Record<string, string> {
  const fields: Record<string, string> = { "status.hostIP": node, "status.podIP": pod };
  const resolve = (source: Extract<EnvVar, { valueFrom: unknown }>["valueFrom"]): string => {
    if ("fieldRef" in source) return fields[source.fieldRef.fieldPath] ?? "";
    return "secretKeyRef" in source ? token : (buildHookVariables()[source.configMapKeyRef.key] ?? "");
  };

  const expanded: Record<string, string> = {};
  for (const entry of variables) {
    const value = "value" in entry ? entry.value : resolve(entry.valueFrom);
    expanded[entry.name] = value.replace(/\$\((\w+)\)/g, (reference, name: string) => expanded[name] ?? reference);
  }
  return expanded;
}

const hookCommands = {
  initContainer: buildInitContainer([]).command,
  startupProbe: containerHooks.startupProbe.exec.command,
  livenessProbe: containerHooks.livenessProbe.exec.command,
  preStop: containerHooks.lifecycle.preStop.exec.command,
};

export type Hook = keyof typeof hookCommands;

let sharedMemory: string | undefined;

/** Stands for the pods' /dev/shm. The hooks' files there have the pod's address in their names. */
function getSharedMemory(): string {
  return (sharedMemory ??= createTempDir());
}

/**
 * Runs one of the hooks in the `apps` output, as the kubelet would.
 * @param enterContainer the start of a command that runs the rest in a container
 * @returns its messages
 * @throws if it fails
 */
export async function runHook(
  hook: Hook,
  env: Readonly<Record<string, string>>,
  enterContainer: readonly string[] = [],
): Promise<string> {
  const [program = "", ...args] = [...enterContainer, ...hookCommands[hook]];
  const defaults = { PATH: process.env.PATH, CONSUL_POD_HOOK_STATE: getSharedMemory(), ...buildHookVariables() };
  const { stderr } = await promisify(execFile)(program, args, { env: { ...defaults, ...env } });
  return stderr;
}

/**
 * Sends a GET request over a new connection, like a client that has just resolved the address.
 * @throws if there is no response
 */
export async function httpGet(address: string, path: string, port = 8080): Promise<{ status: number; body: string }> {
  const outgoing = request({ host: address, port, path, agent: false, timeout: 10_000 });
  outgoing.on("timeout", () => outgoing.destroy(new Error(`${address}${path}: no response within 10 s`))).end();

  const [response] = (await once(outgoing, "response")) as [import("http").IncomingMessage];
  let body = "";
  for await (const chunk of response) body += String(chunk);
  return { status: response.statusCode ?? 0, body };
}

/** The kubelet's delay before it restarts a container: none at first, then 10 s, 20 s, ... */
const kubeletBackoffMs = (starts: number): number => (starts === 1 ? 0 : 10_000 * 2 ** (starts - 2));

/** A container that is restarted when it exits. */
export class Pod {
  logs = "";
  /** How many times the container has started. */
  starts = 0;
  private child: ChildProcess | undefined;
  private stopping = false;
  private restartTimer: NodeJS.Timeout | undefined;

  constructor(
    private readonly command: readonly string[],
    private readonly env: Record<string, string>,
    private readonly backoffMs = kubeletBackoffMs,
  ) {
    this.start();
  }

  private start(): void {
    const [program = "", ...args] = this.command;
    const child = spawn(program, args, {
      stdio: ["ignore", "pipe", "pipe"],
      env: { PATH: process.env.PATH, CONSUL_TEST_RUN: process.env.CONSUL_TEST_RUN, ...this.env },
    });
    this.child = child;
    this.starts++;

    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (this.logs += String(text)));
    child.once("error", (error) => (this.logs += error.message));
    child.once("exit", () => {
      if (this.stopping) return;
      this.restartTimer = setTimeout(() => this.start(), this.backoffMs(this.starts));
    });
  }

  /** Stops the container without restarting it. @returns its exit code, or the signal that killed it */
  async stop(signal: NodeJS.Signals): Promise<number | string | null> {
    this.stopping = true;
    clearTimeout(this.restartTimer);

    const { child } = this;
    if (!child) return null;
    if (child.exitCode === null && child.signalCode === null) {
      const exited = once(child, "exit");
      child.kill(signal);
      await exited;
    }
    return child.exitCode ?? child.signalCode;
  }

  signal(signal: NodeJS.Signals): void {
    this.child?.kill(signal);
  }

  get running(): boolean {
    return this.child?.exitCode === null && this.child.signalCode === null;
  }
}
