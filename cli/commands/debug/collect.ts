import { readFileSync } from "fs";
import { gunzipSync } from "zlib";
import type { Command } from "../../../lib/consul/commands";
import { Host } from "../../../lib/transport/transport";
import type { Deployment } from "../../deployment/deployment";
import { findLogFile } from "../../deployment/hints";
import type { Servers } from "../../deployment/servers/servers";
import { collectStatus } from "../../health/collect";
import { formatStatus } from "../../health/format";
import { BundleBuilder } from "./bundle-builder";
import { collectFromKubernetes } from "./kubernetes";

/** The contents of a debug bundle, before redaction. */
export interface DebugBundle {
  /** File contents by path in the archive. */
  readonly files: ReadonlyMap<string, string>;
  /** What could not be collected, and why. */
  readonly missing: readonly string[];
}

/** The sections that debug.sh can print. */
const sections = ["consul", "members", "self", "metrics", "disk", "journal", "boot", "units"] as const;

const systemdSections: readonly string[] = ["journal", "boot", "units"];

/** Compressed. On ECS, each 18 KB takes another Cloud Assistant command. */
const maxSectionLength = 300_000;

const maxLocalLogLength = 2 << 20;

const commandTimeoutSeconds = 120;

/**
 * Collects the logs and state of a deployment. Sources that fail are listed in `missing` and do not affect the others.
 * @param serversDeployment the same as `deployment`, unless that has only agents
 * @param onProgress called with the name of each step before it starts
 */
export async function collectDebugBundle(
  deployment: Deployment,
  serversDeployment: Deployment,
  onProgress: (line: string) => void,
): Promise<DebugBundle> {
  const bundle = new BundleBuilder(onProgress);
  const { servers } = serversDeployment;
  const hosts = await servers.list();
  bundle.files.set("machines.json", formatJson(hosts));

  await bundle.runStep("status", async () => {
    const { status } = await collectStatus(deployment, { servers: serversDeployment });
    bundle.files.set("status.txt", formatStatus(status));
    bundle.files.set("status.json", formatJson(status));
  });

  await collectFromServers(bundle, servers, hosts);
  await collectLogFiles(bundle, deployment, hosts);

  await collectFromKubernetes(bundle, deployment, "kubernetes");
  if (serversDeployment !== deployment) await collectFromKubernetes(bundle, serversDeployment, "kubernetes-servers");

  return { files: bundle.files, missing: bundle.errors };
}

async function collectFromServers(bundle: BundleBuilder, servers: Servers, hosts: readonly Host[]): Promise<void> {
  const runningHosts = hosts.filter(({ status }) => status === "Running");
  for (const { name, status } of hosts) {
    if (status !== "Running") bundle.errors.push(`${name}: not running (${status})`);
  }

  const { unitPattern, secretPaths } = servers.layout;
  const hasSystemd = unitPattern !== "";
  for (const section of sections) {
    if (!hasSystemd && systemdSections.includes(section)) continue;

    await bundle.runStep(`servers: ${section}`, async () => {
      const command: Command = [
        { script: "remote/diagnostics/debug.sh", args: [section, String(maxSectionLength), ...secretPaths] },
      ];
      const results = await servers.run(runningHosts, command, commandTimeoutSeconds);

      for (const { id, name } of runningHosts) {
        const result = results.get(id) ?? { problem: "no response" };
        if ("output" in result) bundle.files.set(`servers/${name}/${section}.txt`, decompress(result.output));
        else bundle.errors.push(`${name}: ${section}: ${result.problem}`);
      }
    });
  }
}

async function collectLogFiles(bundle: BundleBuilder, deployment: Deployment, hosts: readonly Host[]): Promise<void> {
  for (const { name } of hosts) {
    const file = findLogFile(deployment, name);
    if (file === undefined) continue;

    await bundle.runStep(`logs of ${name}`, () => {
      bundle.files.set(`servers/${name}/consul.log`, truncateLog(readFileSync(file, "utf8")));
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
