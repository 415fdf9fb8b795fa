import { deepEqual, equal, match } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";

type Transpile = (code: string, file: string) => string;

// lib/typescript-loader.js is plain JavaScript and has no types.
const { withDiskCache } = require("../../../lib/typescript-loader.js") as {
  withDiskCache: (transpile: Transpile, root: string, directory: string) => Transpile;
};

describe("the cache of the TypeScript loader", () => {
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "consul-typescript-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("transpiles each version of a file once across processes, and does not cache files outside the root", () => {
    const transpiled: string[] = [];
    const transpile: Transpile = (code) => {
      transpiled.push(code);
      return `transpiled ${code}`;
    };
    // Like a new process, a new wrapper has no state except the cache directory.
    const loadInNewProcess = (code: string, file: string) =>
      withDiskCache(transpile, "/program", join(directory, "cache"))(code, file).replace(/^\/\* \w+ \*\//, "");

    for (const code of ["one", "one", "two", "two"]) {
      equal(loadInNewProcess(code, "/program/stacks/consul.ts"), `transpiled ${code}`);
    }
    deepEqual(transpiled, ["one", "two"]);

    loadInNewProcess("three", "/elsewhere/a.ts");
    loadInNewProcess("three", "/elsewhere/a.ts");
    deepEqual(transpiled, ["one", "two", "three", "three"]);
  });

  it("still transpiles if the cache directory is not writable", () => {
    const transpile = withDiskCache((code) => code, "/program", "/dev/null/cache");

    match(transpile("one", "/program/a.ts"), /one$/);
  });
});
