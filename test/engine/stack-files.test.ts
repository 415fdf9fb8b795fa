import { deepEqual, equal, notEqual } from "assert/strict";
import { spawnSync } from "child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { readStackFile } from "../../cli/project/stack-file";
import { requirePulumi } from "../support/engine/project";
import { invalidStackFiles, spellings } from "../support/fixtures/yaml-spellings";
import { useTempDir } from "../support/runner/temp-dir";

describe("stack file parsing, compared with the Pulumi CLI", function () {
  this.timeout("5m");
  const directory = useTempDir();
  const pulumi = (...args: string[]) =>
    spawnSync("pulumi", [...args, "--stack", "mine", "--non-interactive"], {
      cwd: directory,
      encoding: "utf8",
      env: {
        ...process.env,
        PULUMI_BACKEND_URL: `file://${join(directory, "backend")}`,
        PULUMI_CONFIG_PASSPHRASE: "of a stack that lives for a minute",
        PULUMI_SKIP_UPDATE_CHECK: "true",
      },
    });
  const write = (name: string, text: string | Buffer) => writeFileSync(join(directory, name), text);

  before(async function () {
    await requirePulumi(this);
    for (const name of ["backend", "node_modules/@pulumi"]) mkdirSync(join(directory, name), { recursive: true });
    // Links only the SDK. With the provider packages, the engine would look for their plugins.
    const sdk = "node_modules/@pulumi/pulumi";
    symlinkSync(join(programDir, sdk), join(directory, sdk));
    write("package.json", "{}");
    const config = `JSON.stringify(require("@pulumi/pulumi").runtime.allConfig())`;
    write("index.js", `require("fs").writeFileSync("config.json", ${config});`);
    write(
      "Pulumi.yaml",
      `name: consul
runtime: nodejs
config:
  logLevel: info
  raftMultiplier: { type: integer, default: 010 }
  alicloud:region: { value: cn-hangzhou }
`,
    );
    const { status, stderr } = pulumi("stack", "init");
    equal(status, 0, stderr);
  });

  /** Returns the config that the engine passes to a program. */
  function readEngineConfig(): Record<string, unknown> {
    const { status, stdout, stderr } = pulumi("preview");
    equal(status, 0, stdout + stderr);
    return normalize(JSON.parse(readFileSync(join(directory, "config.json"), "utf8")) as Record<string, string>);
  }

  /** Parses JSON values, because the engine escapes some characters differently. */
  const normalize = (config: Readonly<Record<string, string>>) =>
    Object.fromEntries(
      Object.entries(config).map(([key, value]) => [key, /^[[{]/.test(value) ? (JSON.parse(value) as unknown) : value]),
    );

  it("produces the same config", () => {
    const settings = spellings.map(([yaml], i) => `  consul:key${i}: ${yaml}\n`);
    write("Pulumi.mine.yaml", `x: &x { keep: 3 }\nconfig:\n  merged: { <<: *x }\n${settings.join("")}`);
    const { config } = readStackFile("mine", directory);
    deepEqual(readEngineConfig(), normalize(config));
    equal(config["consul:raftMultiplier"], "8");
  });

  it("reads UTF-16, which PowerShell writes", () => {
    write("Pulumi.mine.yaml", Buffer.from("\ufeffconfig:\r\n  a: é\r\n", "utf16le"));
    deepEqual(readEngineConfig(), normalize(readStackFile("mine", directory).config));
  });

  it("rejects only files that Pulumi also rejects", () => {
    for (const [file, expectedError] of invalidStackFiles) {
      write("Pulumi.mine.yaml", file);
      notEqual(
        pulumi("config", "--json").status,
        0,
        `Pulumi accepts a file that we reject with: ${expectedError.source}`,
      );
    }
  });
});
