import { deepEqual, equal, match } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";

type Translate = (code: string, file: string) => string;
// lib/typescript-loader.js is plain JavaScript and has no types.
const { remembering } = require("../../../lib/typescript-loader.js") as {
  remembering: (transform: Translate, root: string, directory: string) => Translate;
};

describe("the translation of TypeScript", () => {
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "consul-typescript-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("is done once for each content of a file, in whatever process, and not kept for files elsewhere", () => {
    const translated: string[] = [];
    const transform: Translate = (code) => {
      translated.push(code);
      return `translated ${code}`;
    };
    /** Another process remembers nothing but what the directory has. */
    const inNewProcess = (code: string, file: string) =>
      remembering(transform, "/program", join(directory, "cache"))(code, file).replace(/^\/\* \w+ \*\//, "");
    for (const code of ["one", "one", "two", "two"]) {
      equal(inNewProcess(code, "/program/stacks/consul.ts"), `translated ${code}`);
    }
    deepEqual(translated, ["one", "two"]);
    for (const path of ["/elsewhere/a.ts", "/elsewhere/a.ts"]) inNewProcess("three", path);
    deepEqual(translated, ["one", "two", "three", "three"]);
  });

  it("goes on where nothing can be kept", () => {
    match(remembering((code) => code, "/program", "/dev/null/cache")("one", "/program/a.ts"), /one$/);
  });
});
