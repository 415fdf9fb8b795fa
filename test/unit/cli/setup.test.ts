import { ok } from "assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
// cli/setup.js is plain JavaScript and has no types.
const { isInstalled } = require("../../../cli/setup.js") as { isInstalled: (directory?: string) => boolean };

describe("isInstalled", () => {
  let dir: string;
  beforeEach(() => (dir = mkdtempSync(join(tmpdir(), "setup-"))));
  afterEach(() => rmSync(dir, { recursive: true }));

  it("is false only if a required package is missing or has another version", () => {
    const writeLockfile = (file: string, packages: object) =>
      writeFileSync(join(dir, file), JSON.stringify({ packages }));
    const root = { "": { version: "0.1.0" } };
    const a = { "node_modules/a": { version: "1.0.0" } };
    const optional = { "node_modules/a-windows": { version: "1.0.0", optional: true } };
    writeLockfile("package-lock.json", { ...root, ...a, ...optional });
    ok(!isInstalled(dir), "no node_modules");

    mkdirSync(join(dir, "node_modules"));
    writeLockfile("node_modules/.package-lock.json", a);
    ok(isInstalled(dir), "an optional package of another platform may be missing");

    writeLockfile("node_modules/.package-lock.json", { "node_modules/a": { version: "1.0.1" } });
    ok(!isInstalled(dir), "another version");

    writeLockfile("node_modules/.package-lock.json", {});
    ok(!isInstalled(dir), "a package is missing");

    ok(isInstalled(), "this checkout is installed");
  });
});
