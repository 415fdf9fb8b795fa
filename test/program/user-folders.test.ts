import { deepEqual, equal, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { stringify } from "yaml";
import { programDir } from "../../cli/project/paths";
import { stackConfig } from "../../cli/project/stack-file";
import { useTempDir } from "../support/runner/temp-dir";

const folders: readonly string[] = ["contents/unused", "src/prod", "src/orders [eu] (1)"];

/** What the lint scripts load. They are symbolic links, which the linters do not follow. */
const linkedFolders: readonly string[] = ["node_modules", "cli", "components", "lib", "settings"];

const copiedFiles: readonly string[] = [
  ".dependency-cruiser.js",
  ".prettierignore",
  ".prettierrc.json",
  "Pulumi.yaml",
  "eslint.config.js",
  "hack/lint.js",
  "knip.config.js",
];

/** Values that Prettier would rewrite, or that ESLint, tsc or dependency-cruiser would reject. */
const values: Readonly<Record<string, string>> = {
  "limits.json": '{"limit":1.10}',
  "application.yml": "a:    'b'",
  "rule.ts": "const limit:number='none'",
  "eslint.config.js": "throw new Error('a value was executed')",
  ".hidden/rule.js": "var a==",
  "cycle-a.js": "require('./cycle-b')",
  "cycle-b.js": "require('./cycle-a')",
  "notes.md": "* one",
};

describe("a user's contents folders", () => {
  const project = useTempDir();

  const stackFile = stringify(
    {
      config: {
        "consul:contents": "./src/prod/",
        "consul:secretKeys": { password: "1234" },
        "consul:apps": [{ name: "orders", contents: folders[2] }],
      },
    },
    { indent: 4, singleQuote: true },
  );

  function write(path: string, content: string): void {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), content);
  }

  function read(path: string): string {
    return readFileSync(join(project, path), "utf8");
  }

  function runScript(name: string): void {
    const env = { ...process.env, NODE_OPTIONS: "--preserve-symlinks" };
    const { status, stdout, stderr } = spawnSync("npm", ["run", name], { cwd: project, env, encoding: "utf8" });
    equal(status, 0, stdout + stderr);
  }

  /** Copies package.json, and adapts the two checks that expect the whole source tree. */
  function writeManifest(): void {
    const manifest = JSON.parse(readFileSync(join(programDir, "package.json"), "utf8")) as {
      scripts: { "check:imports": string; "check:unused": string };
    };
    const { scripts } = manifest;

    scripts["check:imports"] = scripts["check:imports"].replace(/index\.ts .*/, "src");
    scripts["check:unused"] += " --include files";
    write("package.json", JSON.stringify(manifest));
  }

  // The real scripts and configuration, with one source file.
  before(() => {
    for (const name of linkedFolders) symlinkSync(join(programDir, name), join(project, name));
    for (const name of copiedFiles) cpSync(join(programDir, name), join(project, name));
    writeManifest();

    // hack/lint.js must be a copy, because it lints the project that contains it. The rest of hack/ is linked.
    symlinkSync(join(programDir, "hack"), join(project, "linked-hack"));
    write("hack/user-folders.js", 'module.exports = require("../linked-hack/user-folders");');

    const compilerOptions = { strict: true, skipLibCheck: true, lib: ["es5"], types: [] };
    write("tsconfig.json", JSON.stringify({ compilerOptions, include: ["src"] }));
    write("src/production/source.ts", "export const limit=5");
    write("Pulumi.prod.yaml", stackFile);

    for (const folder of folders) {
      for (const [name, value] of Object.entries(values)) write(`${folder}/kv/${name}`, value);
    }
  });

  it("are left alone by npm run format and npm run check", () => {
    runScript("format");

    equal(read("src/production/source.ts"), "export const limit = 5;\n");
    equal(read("Pulumi.prod.yaml"), stackFile);
    for (const folder of folders) {
      for (const [name, value] of Object.entries(values)) equal(read(`${folder}/kv/${name}`), value);
    }

    runScript("check");
  });

  it("are not in the configuration that tests and npm run expected use", () => {
    const config = stackConfig("prod", project);

    ok(!("consul:contents" in config));
    ok(!("consul:secretKeys" in config));
    deepEqual(JSON.parse(config["consul:apps"] ?? ""), [{ name: "orders" }]);
  });
});
