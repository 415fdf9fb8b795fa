import { deepEqual, equal, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { dirname, join } from "path";
import { stringify } from "yaml";
import { programDir } from "../../cli/project/paths";
import { stackConfig } from "../../cli/project/stack-file";

const folders: readonly string[] = ["contents/unused", "src/prod", "src/orders [eu] (1)"];

const lintFiles: readonly string[] = [".prettierignore", ".prettierrc.json", "eslint.config.js", "hack/lint.js"];

/** Values that Prettier would rewrite, or that ESLint or tsc would reject. */
const values: Readonly<Record<string, string>> = {
  "limits.json": '{"limit":1.10}',
  "application.yml": "a:    'b'",
  "rule.ts": "const limit:number='none'",
  "eslint.config.js": "throw new Error('a value was executed')",
  ".hidden/rule.js": "var a==",
  "notes.md": "* one",
};

describe("a user's contents folders", () => {
  let project: string;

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

  // The real scripts and configuration, with one source file. Prettier and ESLint do not follow the symbolic links.
  before(() => {
    project = mkdtempSync(join(tmpdir(), "consul-user-folders-"));

    for (const name of ["node_modules", "components", "consul", "lib", "local", "settings"]) {
      if (existsSync(join(programDir, name))) symlinkSync(join(programDir, name), join(project, name));
    }
    for (const name of ["package.json", "Pulumi.yaml", ...lintFiles]) {
      if (existsSync(join(programDir, name))) cpSync(join(programDir, name), join(project, name));
    }

    const compilerOptions = { strict: true, skipLibCheck: true, lib: ["es5"], types: [] };
    write("tsconfig.json", JSON.stringify({ compilerOptions, include: ["src"] }));
    write("src/production/source.ts", "export const limit=5");
    write("Pulumi.prod.yaml", stackFile);

    for (const folder of folders) {
      for (const [name, value] of Object.entries(values)) write(`${folder}/kv/${name}`, value);
    }
  });

  after(() => rmSync(project, { recursive: true }));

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
