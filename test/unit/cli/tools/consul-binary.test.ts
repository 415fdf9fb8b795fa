import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { createHash } from "crypto";
import { zipSync } from "fflate";
import { existsSync, mkdirSync, writeFileSync } from "fs";
import { createServer, Server } from "http";
import { AddressInfo } from "net";
import { join } from "path";
import { findConsul, FindConsulOptions, getBinaryVersion } from "../../../../cli/tools/consul-binary";
import { readToolVersion } from "../../../../hack/tools/build";
import { recommendedVersion } from "../../../../lib/consul/versions/releases";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

const version = "1.22.6";

describe("findConsul", () => {
  const dir = useTempDirPerTest();
  let server: Server | undefined;
  /** The fake mirror's response bodies by path. */
  let mirror: Record<string, Uint8Array | string>;
  let requests: string[];
  let messages: string[];
  /** How long the mirror stalls in the middle of an archive. */
  let pauseMs: number;

  beforeEach(() => {
    mirror = {};
    requests = [];
    messages = [];
    pauseMs = 0;
  });
  afterEach(() => {
    server?.closeAllConnections();
    server?.close();
    server = undefined;
  });

  const renderScript = (output: string) => `#!/bin/sh\necho "${output}"\n`;
  /** Writes a fake `consul` that reports a version, and returns its path. */
  function writeConsul(folder: string, reportedVersion = version, mode = 0o755): string {
    mkdirSync(join(dir, folder), { recursive: true });
    writeFileSync(join(dir, folder, "consul"), renderScript(`Consul v${reportedVersion}`), { mode });
    return join(dir, folder, "consul");
  }

  function listen(): Promise<string> {
    const listening = createServer((request, response) => {
      requests.push(request.url ?? "");
      const body = mirror[request.url ?? ""];
      if (body === undefined) response.writeHead(404).end();
      else if (typeof body !== "string") {
        response.write(body.subarray(0, 10));
        setTimeout(() => response.end(body.subarray(10)), pauseMs);
      } else if (body !== "hang") response.end(body);
    });
    server = listening;
    return new Promise((resolve) =>
      listening.listen(0, "127.0.0.1", () => resolve(`http://127.0.0.1:${(listening.address() as AddressInfo).port}`)),
    );
  }

  /** Starts a mirror with a release for this platform, and returns its URL. */
  async function serveRelease(content: string, sum?: string): Promise<string> {
    const architecture = process.arch === "x64" ? "amd64" : process.arch;
    const name = `consul_${version}_${process.platform}_${architecture}.zip`;
    const zip = zipSync({ "LICENSE.txt": Buffer.from("words"), consul: Buffer.from(content) });
    const sha256 = sum ?? createHash("sha256").update(zip).digest("hex");
    mirror[`/${version}/${name}`] = zip;
    mirror[`/${version}/consul_${version}_SHA256SUMS`] = `${"0".repeat(64)}  other.zip\n${sha256}  ${name}\n`;
    return listen();
  }

  const find = (
    env: NodeJS.ProcessEnv,
    downloadMirror: string,
    { build, configured = version, timeout = 60_000 }: Partial<FindConsulOptions> & { configured?: string } = {},
  ) =>
    findConsul(
      { version: configured, downloadMirror, downloadSha256: "", isDefault: configured === recommendedVersion },
      {
        env: { PATH: `${join(dir, "bin")}:/usr/bin:/bin`, XDG_CACHE_HOME: join(dir, "cache"), ...env },
        progress: (line) => messages.push(line),
        build: build ?? (() => Promise.reject(new Error("go is not on PATH"))),
        timeout,
      },
    );
  const findPath = async (...args: Parameters<typeof find>) => (await find(...args)).binary;
  /** A URL that refuses connections. */
  const unreachableMirror = "http://127.99.0.1:49151";

  it("prefers CONSUL_BIN to every other source", async () => {
    writeConsul("bin");
    const mine = writeConsul("mine");
    equal(await findPath({ CONSUL_BIN: mine }, unreachableMirror), mine);
    const other = { binary: writeConsul("other", "1.18.2"), version: "1.18.2" };
    deepEqual(await find({ CONSUL_BIN: other.binary }, unreachableMirror, { configured: recommendedVersion }), other);
  });

  it("reports an unusable CONSUL_BIN in one line", async () => {
    const old = writeConsul("old", "1.20.0");
    const plain = writeConsul("plain", version, 0o644);
    const cases: [string, RegExp][] = [
      [
        old,
        /^CONSUL_BIN=.* is Consul 1\.20\.0, but consul:version is 1\.22\.6: set CONSUL_BIN to a binary of that version$/,
      ],
      [
        join(dir, "none"),
        /^CONSUL_BIN=.*none cannot be run \(no such file\): set CONSUL_BIN to a Consul 1\.22\.6 binary$/,
      ],
      [plain, /^CONSUL_BIN=.* cannot be run \(not executable\): set CONSUL_BIN to a Consul 1\.22\.6 binary$/],
      ["/bin/true", /is Consul \(unknown version\)/],
    ];
    for (const [binary, message] of cases) {
      await rejects(findPath({ CONSUL_BIN: binary }, unreachableMirror), (error: Error) => {
        match(error.message, message);
        return true;
      });
    }
  });

  it("uses the binary on PATH if its version matches, and otherwise reports its version", async () => {
    const onPath = writeConsul("bin");
    equal(await findPath({}, unreachableMirror), onPath);
    writeConsul("bin", "1.22.5");
    await rejects(
      findPath({}, unreachableMirror, { configured: readToolVersion("consul") }),
      /^Error: .*bin\/consul is Consul 1\.22\.5, but consul:version is 1\.14\.11; go is not on PATH; .*downloadMirror=URL, .*CONSUL_BIN=FILE/,
    );
  });

  it("downloads a release once, checks it against SHA256SUMS, and caches it", async () => {
    const url = await serveRelease(renderScript(`Consul v${version}`));
    const downloaded = await findPath({}, url);
    equal(await getBinaryVersion(downloaded), version);

    const requestCount = requests.length;
    equal(await findPath({}, unreachableMirror), downloaded);
    equal(requests.length, requestCount);
  });

  it("waits through a pause in the archive that is longer than the wait for the mirror's first response", async () => {
    const url = await serveRelease(renderScript(`Consul v${version}`));
    pauseMs = 1100;

    equal(await getBinaryVersion(await findPath({}, url, { timeout: 1000 })), version);
  });

  it("discards a download with the wrong checksum", async () => {
    const url = await serveRelease("something else", "f".repeat(64));
    await rejects(
      findPath({}, url, { build: () => Promise.resolve(writeConsul("built")) }),
      /checksum mismatch for .*zip: got .*, expected f{64}\. The download was discarded/,
    );
    ok(!existsSync(join(dir, "cache", "consul-alicloud", "consul", version, "consul")));
  });

  it("builds from source if the download fails, and reports why", async () => {
    const built = writeConsul("built");
    const build = () => Promise.resolve(built);
    const buildable = readToolVersion("consul");
    for (const configured of [buildable, recommendedVersion]) {
      deepEqual(await find({}, unreachableMirror, { build, configured }), { binary: built, version: buildable });
    }
    match(messages.join("\n"), /cannot download Consul from http:\/\/127\.99\.0\.1:49151\/\S+ \(.*ECONNREFUSED/);
    ok(messages.join("\n").includes(`Using Consul ${buildable} instead of ${recommendedVersion}: `));
    ok(!messages.join("\n").includes("To skip the build"), "only a build that starts prints this");
  });

  it("prefers another supported version on PATH to a build, if the version is the default", async () => {
    const build = () => Promise.reject(new Error("built"));
    const other = { binary: writeConsul("bin", "1.18.2"), version: "1.18.2" };
    deepEqual(await find({}, unreachableMirror, { build, configured: recommendedVersion }), other);
    ok(messages.includes(`Using Consul 1.18.2 from ${other.binary} instead of ${recommendedVersion}`));
    writeConsul("bin", "1.13.9");
    await rejects(find({}, unreachableMirror, { build, configured: recommendedVersion }), /built/);
  });

  it("does not substitute a build for an explicitly configured version", async () => {
    const build = () => Promise.reject(new Error("built"));
    await rejects(
      findPath({}, unreachableMirror, { build }),
      /^Error: cannot download Consul 1\.22\.6, and only 1\.14\.11 can be built from source; .*CONSUL_BIN=FILE/,
    );
  });

  it("falls back to a build if the mirror times out or lacks the release", async () => {
    const configured = readToolVersion("consul");
    const build = () => Promise.resolve(writeConsul("built"));
    mirror[`/${configured}/consul_${configured}_SHA256SUMS`] = "hang";
    const url = await listen();
    await findPath({}, url, { build, configured, timeout: 300 });
    match(messages.join("\n"), /no response within 0\.3 s/);

    mirror = {};
    await findPath({}, url, { build, configured });
    match(messages.join("\n"), /HTTP status 404/);
  });
});
