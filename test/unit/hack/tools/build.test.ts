import assert from "assert/strict";
import { spawnSync } from "child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { programDir } from "../../../../cli/project/paths";
import {
  computeCacheKey,
  findModuleVersion,
  formatBuildError,
  formatMissingGoError,
  getCacheHome,
} from "../../../../cli/tools/go-build";
import { buildTool, readToolVersion } from "../../../../hack/tools/build";
import { getSeriesIndex, isNewer, oldestSupportedVersion } from "../../../../lib/consul/releases";

const goMod = `module consul-tools

go 1.25.9

require (
	example.org/a/b v1.2.3
	example.org/a v0.9.0 // indirect
)

require example.org/single v2.0.0

replace example.org/c => example.org/c v0.36.3
`;

describe("tools/build", () => {
  it("pins a Consul that deployments may have, and one of the line before it", () => {
    assert.ok(!isNewer(oldestSupportedVersion, readToolVersion("consul")));
    assert.equal(getSeriesIndex(readToolVersion("consul-previous")), getSeriesIndex(readToolVersion("consul")) - 1);
  });

  it("builds no module of Consul that is not open source", () => {
    const tools = join(programDir, "tools");
    const modules = readdirSync(tools).filter((name) => existsSync(join(tools, name, "go.mod")));
    assert.ok(modules.length > 10);
    for (const name of modules) {
      for (const file of ["go.mod", "go.sum"]) {
        const text = readFileSync(join(tools, name, file), "utf8");
        assert.doesNotMatch(text, /hashicorp\/consul\/(envoyextensions|troubleshoot)/, `${name}/${file}`);
      }
    }
  });

  describe("cacheKey", () => {
    const inputs = ["mod", "sum", "go1.26.8\nlinux\namd64\n", ["-trimpath"]] as const;

    it("is the same for the same inputs, and a plain folder name", () => {
      assert.match(computeCacheKey(...inputs), /^[0-9a-f]{16}$/);
      assert.equal(computeCacheKey(...inputs), computeCacheKey(...inputs));
    });

    it("differs when go.mod, go.sum, the Go version or an argument does", () => {
      const [mod, sum, version, args] = inputs;
      const keys = [
        computeCacheKey(...inputs),
        computeCacheKey("mod2", sum, version, args),
        computeCacheKey(mod, "sum2", version, args),
        computeCacheKey(mod, sum, "go1.26.9\nlinux\namd64\n", args),
        computeCacheKey(mod, sum, version, []),
        computeCacheKey("mods", "um", version, args),
      ];
      assert.equal(new Set(keys).size, keys.length);
    });
  });

  it("cacheHome takes XDG_CACHE_HOME where it is absolute, else ~/.cache", () => {
    assert.equal(getCacheHome({ XDG_CACHE_HOME: "/var/c" }, "/home/u"), "/var/c");
    assert.equal(getCacheHome({ XDG_CACHE_HOME: "c" }, "/home/u"), "/home/u/.cache");
    assert.equal(getCacheHome({ XDG_CACHE_HOME: "" }, "/home/u"), "/home/u/.cache");
    assert.equal(getCacheHome({}, "/home/u"), "/home/u/.cache");
  });

  it("moduleVersion finds the module that has the package, the longest path first", () => {
    assert.equal(findModuleVersion(goMod, "example.org/a/b/cmd/x"), "v1.2.3");
    assert.equal(findModuleVersion(goMod, "example.org/a/c"), "v0.9.0");
    assert.equal(findModuleVersion(goMod, "example.org/single"), "v2.0.0");
    assert.throws(() => findModuleVersion(goMod, "example.org/ab"), /no module with the package example.org\/ab/);
  });

  describe("errors", () => {
    it("a missing Go names the least version of that module", () => {
      assert.equal(
        formatMissingGoError("kwok", goMod),
        "kwok cannot be built, go is not on PATH: install Go >= 1.25.9",
      );
    });

    it("a failed build gives Go's reason, not its list of packages and downloads, in one line", () => {
      const output = [
        "go: downloading example.org/a v0.9.0",
        "example.org/a",
        "# example.org/a/b",
        "../b/x.go:7:12: t.Name undefined",
        "",
      ].join("\n");
      assert.equal(
        formatBuildError("kwok", output, "/cache/kwok.log"),
        "kwok cannot be built: # example.org/a/b; ../b/x.go:7:12: t.Name undefined; all of the output: /cache/kwok.log",
      );
    });

    it("a proxy that cannot be reached comes with the remedy", () => {
      const message = formatBuildError(
        "kwok",
        'go: example.org/a@v0.9.0: Get "https://p/": dial tcp: lookup p: no such host',
      );
      assert.match(message, /^kwok cannot be built: go: example\.org.*no such host \(.*set GOPROXY to one that can\)$/);
    });

    it("a build that says nothing is not an empty message", () => {
      assert.equal(formatBuildError("kwok", ""), "kwok cannot be built: go failed and printed no reason");
    });
  });

  it("ends a download that stands still, and says what to do", async function () {
    this.timeout("1m");
    const directory = mkdtempSync(join(tmpdir(), "consul-build-"));
    const { PATH, XDG_CACHE_HOME } = process.env;
    const go = `#!/bin/sh
case $1 in
  env) echo go1.99 ;;
  list) echo "go: downloading example.org/a v1.0.0" >&2 && exec sleep 600 ;;
esac
`;
    try {
      writeFileSync(join(directory, "go"), go, { mode: 0o755 });
      Object.assign(process.env, { PATH: `${directory}:${PATH ?? ""}`, XDG_CACHE_HOME: directory });
      await assert.rejects(
        buildTool("kwok", undefined, 1_000),
        /^Error: kwok cannot be built: the download of Go modules has stood still .* set GOPROXY to another Go module proxy; all of the output: /,
      );
    } finally {
      Object.assign(process.env, { PATH, XDG_CACHE_HOME });
      if (XDG_CACHE_HOME === undefined) delete process.env.XDG_CACHE_HOME;
      rmSync(directory, { recursive: true });
    }
  });

  it("is a command, which says the tools it knows", () => {
    // The command of hack/tools/README.md: node --require sucrase/register/ts hack/tools/build.ts kwok
    const args = ["--require", "sucrase/register/ts", "hack/tools/build.ts", "kvok"];
    const { status, stderr } = spawnSync(process.execPath, args, { cwd: programDir, encoding: "utf8" });
    assert.equal(status, 2);
    assert.match(stderr, /^usage: .*\|kwok\|/);
  });
});
