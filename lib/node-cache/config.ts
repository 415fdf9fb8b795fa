import { readdirSync } from "fs";
import { join } from "path";
import { ports } from "../consul/config/node-config";
import { podLayout } from "../pod/pod";
import { stripComments } from "../consul/scripts";
import { readProgramFile } from "../util/program-file";

/** The name of the DaemonSet and of its Service. */
export const cacheName = "consul-cache";
export const cachePort = 8510;
export const cacheMetricsPath = "/metrics";
/** nginx's stable branch. The `slim` variants have neither njs nor curl. */
export const defaultCacheImage = "docker.io/library/nginx:1.30.9-alpine";

export const cacheProbeSocket = "/tmp/probe.sock";

export interface CacheConfig {
  /** The cluster IP of a Service that routes to every ready agent. */
  readonly anyAgentIp: string;
  readonly maxAgeSeconds: number;
  readonly keyPrefixes: readonly string[];
}

/** Returns the files to mount at `podLayout.configDir`, by name. */
export function buildCacheFiles({ anyAgentIp, maxAgeSeconds, keyPrefixes }: CacheConfig): Record<string, string> {
  const values: Readonly<Record<string, string | number>> = {
    agentPort: ports.http,
    anyAgentIp,
    cachePort,
    configDir: podLayout.configDir,
    keyPrefixes: keyPrefixes.map(encodeURIComponent).join(","),
    maxAgeSeconds: Math.ceil(maxAgeSeconds),
    metricsPath: cacheMetricsPath,
    probeSocket: cacheProbeSocket,
  };
  const directory = join(__dirname, "nginx");
  const read = (name: string): string => readProgramFile(directory, name);

  const scripts = readdirSync(directory).filter((name) => name.endsWith(".mjs"));
  const config = read("nginx.conf").replace(/{{(\w+)}}/g, (text, name: string) => String(values[name] ?? text));
  return { ...Object.fromEntries(scripts.map((name) => [name, read(name)])), "nginx.conf": stripComments(config) };
}

/** Starts nginx. Needs `HOST_IP` and a writable /tmp, in which a killed container leaves its socket. */
export const cacheCommand: readonly string[] = [
  "/bin/sh",
  "-ec",
  [
    `sed "s/{{hostIp}}/$HOST_IP/" ${podLayout.configDir}/nginx.conf >/tmp/nginx.conf`,
    `rm -f ${cacheProbeSocket}`,
    "exec /usr/sbin/nginx -e stderr -c /tmp/nginx.conf",
  ].join("\n"),
];

/** Succeeds if this pod's nginx responds. During an update, the old pod may respond on the port. */
export const cacheStartupProbe: readonly string[] = [
  "curl",
  "-fsS",
  "--unix-socket",
  cacheProbeSocket,
  `http://localhost${cacheMetricsPath}`,
];
