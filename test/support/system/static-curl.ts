// The scripts and probes start curl for every request, and a distribution's curl spends most of that time on loading
// thirty libraries. Neither Debian nor conda-forge has a static one, so this builds it from Debian's source package.
import { dirname, join } from "path";
import { findOnPath } from "../../../cli/tools/consul-binary";
import { logToStderr } from "../../../cli/tools/progress";
import { prependToPath } from "../runner/fast-tools";
import { buildRootfs } from "./rootfs";

const features = [
  "--with-openssl --without-libpsl --with-ca-bundle=/etc/ssl/certs/ca-certificates.crt",
  "--disable-shared --disable-docs --disable-manual --disable-dependency-tracking",
].join(" ");

const buildScript = `
  sed -n "s/^deb /deb-src /p" /etc/apt/sources.list >/etc/apt/sources.list.d/source.list
  cd /usr/src && apt-get update && apt-get source --download-only curl
  tar -xf curl_*.orig.tar.gz --strip-components=1
  ./configure ${features} CFLAGS=-O1 PKG_CONFIG="pkg-config --static"
  make -j "$(nproc)" LDFLAGS="-all-static -s"`;

async function buildStaticCurl(): Promise<string> {
  const packages = "gcc,libc6-dev,libnghttp2-dev,libssl-dev,libzstd-dev,make,pkgconf,zlib1g-dev";
  const args = ["--mode=root", "--variant=apt", `--include=${packages}`];
  const root = await buildRootfs("a static curl", "trixie", [
    ...args,
    `--chrooted-customize-hook=set -e; ${buildScript}`,
  ]);
  return join(root, "usr/src/src/curl");
}

/** Makes this process's children use the static curl, also on their instances and in their pods, if it can be built. */
export async function useStaticCurl(): Promise<void> {
  if (process.getuid?.() !== 0 || findOnPath("mmdebstrap") === undefined) return;

  try {
    process.env.STATIC_CURL = await buildStaticCurl();
    prependToPath(dirname(process.env.STATIC_CURL));
  } catch (error) {
    logToStderr(`using the distribution's curl, which is slow: ${(error as Error).message}`);
  }
}

/** Maps paths in an instance or image to the files on the host that replace them. */
export function getStaticCurlFiles(): Record<string, string> {
  const curl = process.env.STATIC_CURL;
  return curl === undefined ? {} : { "usr/bin/curl": curl };
}
