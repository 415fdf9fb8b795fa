import { readFileSync } from "fs";
import { gunzipSync } from "zlib";
import type { Command } from "../../../lib/consul/commands";
import { kubectl, KubectlOptions } from "../../../lib/transport/kubectl";
import { Host } from "../../../lib/transport/transport";
import type { ServerTransport } from "../../deployment/server-transport";
import type { Stack } from "../../deployment/stack";
import { ClusterDirectory } from "../../local-cluster/cluster-directory";
import { evaluateStatus } from "../status/evaluate";
import { formatStatus } from "../status/format";
import { queryServers } from "../status/query";

/** The contents of a debug bundle, before redaction. */
export interface DebugBundle {
  /** File contents by path in the archive. */
  readonly files: ReadonlyMap<string, string>;
  /** What could not be collected, and why. */
  readonly missing: readonly string[];
}

/** The sections that debug.sh can print. */
const sections = ["consul", "self", "metrics", "disk", "journal", "boot", "units"] as const;

const systemdSections: readonly string[] = ["journal", "boot", "units"];

/** Cloud Assistant keeps only 24 KB of a command's output. */
const maxOutputLength = 20_000;

/** In a cluster with hundreds of nodes, the logs of the first pods are representative. */
const maxPodLogs = 40;

const maxLocalLogLength = 2 << 20;

const commandTimeoutSeconds = 120;

const kubernetesKinds = [
  "nodes",
  "pods",
  "statefulsets",
  "daemonsets",
  "jobs",
  "cronjobs",
  "services",
  "persistentvolumeclaims",
  "configmaps",
  "events",
];

class BundleBuilder {
  readonly files = new Map<string, string>();
  readonly errors: string[] = [];

  constructor(private readonly onProgress: (line: string) => void) {}

  /** Runs a collection step. A failure is recorded instead of thrown. */
  async runStep(name: string, step: () => Promise<void> | void): Promise<void> {
    this.onProgress(name);
    try {
      await step();
    } catch (error) {
      this.errors.push(`${name}: ${(error as Error).message}`);
    }
  }
}

/**
 * Collects the logs and state of a deployment. Sources that fail are listed in `missing` and do not affect the others.
 * @param onProgress called with the name of each step before it starts
 */
export async function collectDebugBundle(
  stack: Stack,
  transport: ServerTransport,
  onProgress: (line: string) => void,
): Promise<DebugBundle> {
  const bundle = new BundleBuilder(onProgress);
  const hosts = await transport.list();
  bundle.files.set("machines.json", formatJson(hosts));

  await bundle.runStep("status", async () => {
    const status = evaluateStatus(stack, await queryServers(stack, transport), new Date());
    bundle.files.set("status.txt", formatStatus(status));
    bundle.files.set("status.json", formatJson(status));
  });

  await collectFromServers(bundle, transport, hosts);
  if (stack.directory !== undefined) await collectLocalLogs(bundle, new ClusterDirectory(stack.directory), hosts);

  const { cluster } = stack.settings;
  if (cluster) await bundle.runStep("Kubernetes resources", () => collectFromKubernetes(bundle, cluster));

  return { files: bundle.files, missing: bundle.errors };
}

async function collectFromServers(
  bundle: BundleBuilder,
  transport: ServerTransport,
  hosts: readonly Host[],
): Promise<void> {
  const runningHosts = hosts.filter(({ status }) => status === "Running");
  for (const { name, status } of hosts) {
    if (status !== "Running") bundle.errors.push(`${name}: not running (${status})`);
  }

  const { unitPattern, secretPaths } = transport.layout;
  const hasSystemd = unitPattern !== "";
  for (const section of sections) {
    if (!hasSystemd && systemdSections.includes(section)) continue;

    await bundle.runStep(`servers: ${section}`, async () => {
      const command: Command = [
        { script: "diagnostics/debug.sh", args: [section, String(maxOutputLength), ...secretPaths] },
      ];
      const results = await transport.run(runningHosts, command, commandTimeoutSeconds);

      for (const { id, name } of runningHosts) {
        const result = results.get(id) ?? { problem: "no response" };
        if ("output" in result) bundle.files.set(`servers/${name}/${section}.txt`, decompress(result.output));
        else bundle.errors.push(`${name}: ${section}: ${result.problem}`);
      }
    });
  }
}

async function collectLocalLogs(
  bundle: BundleBuilder,
  directory: ClusterDirectory,
  hosts: readonly Host[],
): Promise<void> {
  for (const { name } of hosts) {
    await bundle.runStep(`logs of ${name}`, () => {
      bundle.files.set(`servers/${name}/consul.log`, truncateLog(readFileSync(directory.logFile(name), "utf8")));
    });
  }
}

/** Collects objects, events and pod logs from the deployment's namespace. Never reads Secrets. */
async function collectFromKubernetes(bundle: BundleBuilder, cluster: KubectlOptions): Promise<void> {
  for (const kind of kubernetesKinds) {
    bundle.files.set(`kubernetes/${kind}.txt`, await kubectl(cluster, ["get", kind, "-o", "wide"]));
  }

  const descriptions = await kubectl(cluster, ["describe", "pods"], { seconds: commandTimeoutSeconds });
  bundle.files.set("kubernetes/pods-described.txt", descriptions);

  const pods = (await kubectl(cluster, ["get", "pods", "-o", "name"])).trim().split("\n").filter(Boolean);
  for (const pod of pods.slice(0, maxPodLogs)) {
    await bundle.runStep(`logs of ${pod}`, async () => {
      const logs = await kubectl(cluster, ["logs", pod, "--all-containers", "--tail=5000", "--timestamps"]);
      bundle.files.set(`kubernetes/${pod}.log`, logs);
    });
  }
}

function decompress(base64Gzip: string): string {
  return gunzipSync(Buffer.from(base64Gzip.trim(), "base64")).toString();
}

function formatJson(value: unknown): string {
  return `${JSON.stringify(value, null, 2)}\n`;
}

/** Keeps the end of a long log, starting at a line boundary. */
function truncateLog(log: string): string {
  return log.length <= maxLocalLogLength ? log : log.slice(-maxLocalLogLength).replace(/^.*\n/, "");
}
