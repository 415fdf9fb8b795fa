import { execFileSync, spawn } from "child_process";
import { once } from "events";
import { mkdtempSync, readFileSync, rmSync } from "fs";
import { IncomingHttpHeaders, IncomingMessage, request, RequestOptions } from "http";
import { tmpdir } from "os";
import { join } from "path";
import { buffer } from "stream/consumers";
import { podLayout } from "../../../lib/pod/pod";
import {
  buildCacheFiles,
  cacheCommand,
  CacheConfig,
  cacheMetricsPath,
  cachePort,
  cacheProbeSocket,
} from "../../../lib/node-cache/config";
import { getImageRootfs } from "../e2e/images";
import { writeFiles } from "../project/files";
import { eventually } from "../harness/health";

export interface RunningCache {
  readonly workerPid: number;
  /** Everything that nginx has logged. */
  readLog(): string;
  /** The peak resident memory of the worker process, in MiB. */
  readPeakMemory(): number;
  /** @param signal SIGQUIT waits for open requests, as in Kubernetes */
  stop(signal?: NodeJS.Signals): Promise<void>;
}

/** Arguments: the image's file system, then the command. The working directory becomes the root. */
const containerScript = `
  mkdir -p usr dev tmp bin
  mount --bind -o ro "$1/usr" usr
  mount --rbind /dev dev
  ln -s usr/lib usr/lib64 .
  for applet in sh sed rm; do ln -s /usr/bin/busybox "bin/$applet"; done
  chmod 755 . && chmod 777 tmp
  shift
  exec chroot --userspec=${podLayout.user}:${podLayout.group} . "$@"`;

/** Runs the command and the files of the cache's pod, as its user and on the host's network. */
export async function startCache(
  hostIp: string,
  config: CacheConfig,
  buildFiles = buildCacheFiles,
): Promise<RunningCache> {
  const root = mkdtempSync(join(tmpdir(), "consul-cache-"));
  writeFiles(join(root, podLayout.configDir), buildFiles(config));

  const args = ["--mount", "sh", "-euc", containerScript, "sh", await getImageRootfs(), ...cacheCommand];
  const env = { ...process.env, PATH: "/usr/sbin:/usr/bin:/sbin:/bin", HOST_IP: hostIp };
  const nginx = spawn("unshare", args, { cwd: root, env, stdio: ["ignore", "ignore", "pipe"] });
  const kill = () => nginx.kill();
  process.once("exit", kill);
  const closed = once(nginx, "close").then(() => process.off("exit", kill));
  let log = "";
  nginx.stderr.on("data", (text: Buffer) => (log += text.toString()));

  // nginx writes its PID file and opens its port before it acts on signals. A response shows that it is past that.
  const probe = () => callCache(hostIp, cacheMetricsPath, { socketPath: join(root, cacheProbeSocket) });
  await eventually("nginx has not started", async () => nginx.exitCode ?? (await probe()));
  if (nginx.exitCode !== null) throw new Error(`nginx failed: ${log}`);

  const workerPid = Number(execFileSync("pgrep", ["--parent", String(nginx.pid)], { encoding: "utf8" }));
  return {
    workerPid,
    readLog: () => log,
    readPeakMemory() {
      return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${workerPid}/status`, "utf8"))?.[1]) / 1024;
    },
    async stop(signal = "SIGTERM") {
      nginx.kill(signal);
      await closed;
      rmSync(root, { recursive: true, force: true });
    },
  };
}

export interface Reply {
  readonly status: number | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  readonly isStale: boolean;
}

/** Sends one request to the cache. Unlike `fetch`, it leaves the path as it is and can choose the source address. */
export async function callCache(
  host: string,
  path: string,
  options: RequestOptions & { body?: string | Buffer } = {},
): Promise<Reply> {
  const sent = request({ host, port: cachePort, path, agent: false, ...options }).end(options.body);
  const [response] = (await once(sent, "response")) as [IncomingMessage];

  const { statusCode: status, headers } = response;
  return { status, headers, body: await buffer(response), isStale: headers["x-consul-cache"] === "stale" };
}
