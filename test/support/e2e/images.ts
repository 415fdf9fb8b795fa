/** The root file system of the Kubernetes nodes, and the container images that they run. No registry is involved. */
import { execFile } from "child_process";
import { createHash } from "crypto";
import { createReadStream } from "fs";
import { mkdir, rm, writeFile } from "fs/promises";
import { dirname, join } from "path";
import { pipeline } from "stream/promises";
import { promisify } from "util";
import { defaultControllerImage } from "../../../lib/controller/files";
import { defaultCacheImage } from "../../../lib/node-cache/config";
import { testedVersion } from "../runner/consul-binary";
import { guestGoEnv } from "../runner/go-runtime";
import { buildRootfs } from "../system/rootfs";

const run = promisify(execFile);

export const imageRegistry = "registry.invalid/e2e";

export const images = {
  pause: `${imageRegistry}/pause:1`,
  consul: `${imageRegistry}/consul:${testedVersion}`,
  coredns: `${imageRegistry}/coredns:1`,
  node: `${imageRegistry}/node:1`,
  /** The same without a shell, or any other command but `node`. */
  distroless: `${imageRegistry}/distroless:1`,
  cache: defaultCacheImage,
  controller: defaultControllerImage,
  /** The defaults of earlier releases, which the upgrade tests deploy. */
  previousCache: "docker.io/library/nginx:1.30.8-alpine",
  previousController: "docker.io/library/node:24.21.0-alpine",
} as const;

/** Paths on the host. */
export interface ImageContents {
  readonly consul: string;
  readonly coredns: string;
  /** examples/node-app with its dependencies. */
  readonly nodeApp: string;
}

interface Layer {
  readonly file: string;
  readonly digest: string;
}

/** The `config` field of an OCI image. */
interface ImageConfig {
  readonly Env: readonly string[];
  readonly Cmd: readonly string[];
  readonly StopSignal?: string;
}

interface Image {
  readonly tag: string;
  readonly layers: readonly Layer[];
  readonly config: ImageConfig;
}

const commonArgs = [
  "--mode=root",
  '--aptopt=Acquire::Languages "none"',
  "--dpkgopt=path-exclude=/usr/share/man/*",
  "--dpkgopt=path-exclude=/usr/share/doc/*",
  "--dpkgopt=path-exclude=/usr/share/locale/*",
];

export function getNodeRootfs(): Promise<string> {
  const packages = "containerd,runc,crun,containernetworking-plugins,conntrack,iproute2,iptables,procps,tini,tzdata";
  return buildRootfs("containerd", "trixie", [...commonArgs, "--variant=minbase", `--include=${packages}`]);
}

/**
 * Like the official Consul image, this has BusyBox, curl, jq and openssl, and neither bash nor Python. Alpine builds
 * BusyBox with a port of netcat 1.10, which supports UDP. Debian does not, so this has the original.
 * It also has nginx and njs, which saves building a second file system for the image of the node-local cache.
 */
export function getImageRootfs(): Promise<string> {
  const packages =
    "base-files,busybox,curl,jq,libatomic1,libnginx-mod-http-js,libstdc++6,netbase,netcat-traditional,nginx,openssl";
  return buildRootfs("BusyBox", "trixie", [...commonArgs, "--variant=extract", `--include=${packages}`]);
}

const baseLayerScript = `
  mkdir -p links/usr/bin
  for applet in $(chroot "$1" /usr/bin/busybox --list); do
    [ -e "$1/usr/bin/$applet" ] || ln -s busybox "links/usr/bin/$applet"
  done
  ln -sf nc.traditional links/usr/bin/nc
  tar -cf base.tar --exclude=./var/cache --exclude=./var/lib/apt --exclude=./usr/share/locale --exclude=./usr/share/doc \\
    --exclude='./dev/*' --exclude=./etc/resolv.conf --exclude=./etc/apt -C links usr/bin -C "$1" .`;

/** A whiteout file hides a path of the layers below it. */
const noCommandsLayerScript =
  "mkdir -p whiteout/usr && touch whiteout/usr/.wh.bin && tar -cf no-commands.tar -C whiteout usr";

/** Writes all images to `directory/images.tar`, in the format of `docker save`. */
export async function writeImageArchive(directory: string, contents: ImageContents): Promise<void> {
  const work = join(directory, "layers");
  const base = await writeBaseLayer(work);
  await run("sh", ["-euc", noCommandsLayerScript], { cwd: work });

  const consul = await writeLayer(work, "consul", { "usr/local/bin/consul": contents.consul });
  const node = await writeLayer(work, "node", { "usr/local/bin/node": process.execPath });
  const apps = await writeLayer(work, "apps", { orders: contents.nodeApp, workload: join(__dirname, "pods") });
  const layersByImage: Record<keyof typeof images, readonly Layer[]> = {
    pause: [base],
    cache: [base],
    previousCache: [base],
    consul: [base, consul],
    coredns: [base, await writeLayer(work, "coredns", { "usr/local/bin/coredns": contents.coredns })],
    controller: [base, node],
    previousController: [base, node],
    node: [base, node, apps],
    distroless: [base, node, apps, await describeLayer(work, "no-commands.tar")],
  };

  const describe = (name: keyof typeof images): Image => ({
    tag: images[name],
    layers: layersByImage[name],
    config: {
      Env: ["PATH=/usr/local/bin:/usr/bin", ...guestGoEnv],
      Cmd: ["sleep", "infinity"],
      StopSignal: images[name].includes("/nginx:") ? "SIGQUIT" : "SIGTERM",
    },
  });
  await packImages(work, (Object.keys(images) as (keyof typeof images)[]).map(describe));
}

/**
 * Like `writeImageArchive`, for the images of one application.
 * @param files maps paths in the images to paths on the host
 * @param configs by tag
 */
export async function writeAppArchive(
  directory: string,
  files: Readonly<Record<string, string>>,
  configs: Readonly<Record<string, ImageConfig>>,
): Promise<void> {
  const work = join(directory, "layers");
  const layers = [await writeBaseLayer(work), await writeLayer(work, "app", files)];
  await packImages(
    work,
    Object.entries(configs).map(([tag, config]) => ({ tag, layers, config })),
  );
}

async function writeBaseLayer(work: string): Promise<Layer> {
  await mkdir(work, { recursive: true });
  await run("sh", ["-euc", baseLayerScript, "sh", await getImageRootfs()], { cwd: work });
  return describeLayer(work, "base.tar");
}

/** Replaces the directory with `images.tar`. */
async function packImages(work: string, all: readonly Image[]): Promise<void> {
  const architecture = process.arch === "arm64" ? "arm64" : "amd64";
  const manifest = [];
  for (const [i, { tag, layers, config }] of all.entries()) {
    const rootfs = { type: "layers", diff_ids: layers.map(({ digest }) => digest) };
    await writeFile(join(work, `${i}.json`), JSON.stringify({ architecture, os: "linux", config, rootfs }));
    manifest.push({ Config: `${i}.json`, RepoTags: [tag], Layers: layers.map(({ file }) => file) });
  }

  await writeFile(join(work, "manifest.json"), JSON.stringify(manifest));
  await run("sh", ["-euc", "tar -cf ../images.tar *.json *.tar"], { cwd: work });
  await rm(work, { recursive: true });
}

/** @param files maps paths in the image to paths on the host */
async function writeLayer(work: string, name: string, files: Readonly<Record<string, string>>): Promise<Layer> {
  for (const [path, source] of Object.entries(files)) {
    const target = join(work, name, path);
    await mkdir(dirname(target), { recursive: true });
    await run("cp", ["-RH", source, target]);
  }

  const file = `${name}.tar`;
  await run("tar", ["-cf", file, "--mode=a+rX", "-C", name, "."], { cwd: work });
  return describeLayer(work, file);
}

async function describeLayer(work: string, file: string): Promise<Layer> {
  const hash = createHash("sha256");
  await pipeline(createReadStream(join(work, file)), hash);
  return { file, digest: `sha256:${hash.digest("hex")}` };
}
