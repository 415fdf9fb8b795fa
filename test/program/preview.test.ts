import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { execFile } from "child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { promisify } from "util";
import { previewCommand } from "../../cli/commands/preview/command";
import { formatPreview } from "../../cli/commands/preview/format";
import { formatGoldenFile, readGoldenFile } from "../../cli/commands/preview/golden-files";
import { preview } from "../../cli/commands/preview/preview";
import { environments } from "../../cli/mocks/fixtures";
import { programDir } from "../../cli/project/paths";
import { pinnedVersion } from "../../lib/consul/releases";
import { committedRun } from "../support/committed-run";
import { copyStackFiles, readProjectFile } from "../support/project-files";
import { runCommand } from "../support/run-command";

/** Runs the command and returns what it printed. */
async function run(...args: string[]) {
  let out = "";
  let error = "";
  const code = await runCommand(
    previewCommand,
    args,
    (text) => void (out += text),
    (text) => void (error += text),
  );
  return { code, out, error };
}

describe("npm run preview", () => {
  // The command reads the project's stack files. Point it at copies that do not name a user's folders.
  const projectModule = require.resolve("../../cli/project/paths");
  let projectDir: string;

  before(() => {
    projectDir = mkdtempSync(join(tmpdir(), "consul-stacks-"));
    copyStackFiles(projectDir);
    Object.assign(require(projectModule) as object, { projectDir });
  });

  after(() => {
    Object.assign(require(projectModule) as object, { projectDir: programDir });
    rmSync(projectDir, { recursive: true });
  });

  for (const environment of environments) {
    it(`lists every resource of ${environment}, shows files as text and no secret`, async () => {
      const { resources, secrets, outputs } = await committedRun(environment);
      const { code, out } = await run(environment, "--full");
      equal(code, 0);
      const lines = out.split("\n").map((line) => line.trim());
      for (const { name } of resources) {
        ok(
          lines.some((line) => line.startsWith(`${name} (`)),
          name,
        );
      }
      match(out, /"datacenter": "[a-z0-9-]+"/, "configuration files are text");
      match(out, /^[a-z-]+: \d+ resources\n(No difference|Differences) to test\/expected\//);
      const sensitive = Object.values(outputs).flatMap(({ value, secret }) => (secret ? [String(value)] : []));
      for (const secret of [...secrets, ...sensitive]) {
        for (const form of [secret, JSON.stringify(secret).slice(1, -1), Buffer.from(secret).toString("base64")]) {
          ok(!out.includes(form), `a secret of ${environment} is in the preview`);
        }
      }
    });
  }

  it("shows user data as the text that the machine will run", async () => {
    const { out } = await run("prod", "--full");
    equal(out.match(/\| {3}#cloud-boothook$/gm)?.length, 3);
    ok(out.includes(`ExecStart=/usr/local/lib/consul/versions/${pinnedVersion}/consul agent`));
  });

  it("shows the verdict, the tree, what is protected and the chain of servers, and the verdict again", async () => {
    const { out } = await run("prod");
    match(out, /^consul \(consul EcsServers\)\n {2}consul-consul-1-data \(alicloud EcsDisk, protected\)$/m);
    match(
      out,
      /^ {2}consul-consul-2 \(alicloud Instance, protected, after consul-consul-1-attachment and consul-consul-1\)$/m,
    );
    match(out, /^ {2}consul-agent \(kubernetes DaemonSet, after the servers\)$/m);
    ok(!out.includes("cloud-boothook"));
    const verdict = out.split("\n").slice(0, 3);
    match(verdict[1] ?? "", /^(No difference|Differences) to test\/expected\/prod\.json/);
    equal(verdict[2], "The policy pack has no objection.");
    ok(out.endsWith(`\n\n${verdict.join("\n")}\n`), out.slice(-300));
    ok(!out.includes("\x1b"), "no colours without a terminal");
  });

  it("has colours where it is told so, for the same text", async () => {
    const result = await preview("local");
    const coloured = formatPreview(result, { colours: true });
    match(coloured, /^\x1b\[32mThe policy pack has no objection\.\x1b\[39m$/m);
    equal(coloured.replace(/\x1b\[\d+m/g, ""), formatPreview(result));
  });

  it("ends calmly, with its own exit code, where the reader has seen enough", async () => {
    const preload = join(projectDir, "preload.js");
    writeFileSync(preload, `require(${JSON.stringify(projectModule)}).projectDir = __dirname;`);

    // `true` reads nothing and is gone before there is anything to read.
    const pipeline =
      '{ "$0" -r ./lib/typescript-loader.js -r "$1" local/task.js local/preview prod; echo "status $?" >&2; } | true';
    const { stderr } = await promisify(execFile)("sh", ["-c", pipeline, process.execPath, preload], {
      cwd: programDir,
    });
    equal(stderr, "status 0\n");
  });

  it("shows what is added, removed and changed against the committed resources, line by line", async () => {
    const before = JSON.parse(readGoldenFile("prod") ?? "") as {
      resources: { urn: string; name: string; inputs: Record<string, unknown> }[];
    };
    before.resources = before.resources.filter(({ name }) => name !== "consul-sg");
    before.resources.push({ ...before.resources[0], urn: "urn:a::b::c:d:Gone::gone" } as (typeof before.resources)[0]);
    const machine = before.resources.find(({ name }) => name === "consul-consul-1");
    ok(machine);
    machine.inputs.userData = (machine.inputs.userData as string[]).map((line) => line.replace('"info"', '"debug"'));
    const text = formatPreview(await preview("prod", JSON.stringify(before)));
    match(text, /^prod: \d+ resources\nDifferences to test\/expected\/prod\.json: 1 added, 1 removed, 1 changed\.\n/);
    match(text, /^ {2}\+ consul-sg \(alicloud SecurityGroup\) added$/m);
    match(text, /^ {2}- gone \(c Gone\) removed$/m);
    match(text, /^ {2}~ consul-consul-1 \(alicloud Instance\) changed$/m);
    match(text, /^ {6}- +"log_level": "debug",$/m);
    match(text, /^ {6}\+ +"log_level": "info",$/m);
    equal(text.match(/^ {2}[~+-] /gm)?.length, 3);
  });

  it("says so where nothing differs", async () => {
    const now = formatGoldenFile(await committedRun("local"));
    match(formatPreview(await preview("local", now)), /^No difference to test\/expected\/local.json\.$/m);
  });

  it("compares with nothing where nothing is committed", async () => {
    const nothing = { ...(await preview("local")), differences: undefined };
    match(formatPreview(nothing), /^local: \d+ resources\nNothing is committed for local to compare with\.\n/);
  });

  it("gives the same as JSON", async () => {
    const { out, code } = await run("dev", "--json");
    equal(code, 0);
    const json = JSON.parse(out) as Awaited<ReturnType<typeof preview>>;
    deepEqual([json.stack, json.differences, json.violations], ["dev", json.differences, []]);
    ok(json.resources.length > 20);
  });

  it("names the rule and the resource where the policy pack refuses", async () => {
    const result = await preview("prod");
    const urn = result.resources.find(({ name }) => name === "consul-consul-1-data")?.urn;
    ok(urn);
    const refused = formatPreview({ ...result, violations: [{ rule: "encrypted-disks", urn, message: "is plain" }] });
    match(refused, /^ {2}encrypted-disks: consul-consul-1-data \(alicloud EcsDisk\) is plain$/m);
    equal(refused.match(/^The policy pack refuses this, for 1 reason\.$/gm)?.length, 2);
  });

  describe("of a stack with encrypted settings", () => {
    let directory: string;
    const given = (more: string, change = (text: string) => text) => {
      const file = change(readProjectFile("Pulumi.prod.yaml"));
      writeFileSync(join(directory, "Pulumi.mine.yaml"), `${file.trimEnd()}\n${more}`);
      return preview("mine", undefined, directory);
    };
    before(() => {
      directory = mkdtempSync(join(tmpdir(), "consul-preview-"));
      cpSync(join(programDir, "Pulumi.yaml"), join(directory, "Pulumi.yaml"));
    });
    after(() => rmSync(directory, { recursive: true }));

    it("shows every resource, and names what is not known", async () => {
      const result = await given(
        "  alicloud:accessKey: { secure: v1:a }\n  consul:gossip: { existingKey: { secure: v1:b } }\n",
      );
      equal(result.resources.length, (await committedRun("prod")).resources.length);
      const text = formatPreview(result, { full: true });
      match(
        text,
        /^Not known here, since only Pulumi's CLI can read it: alicloud:accessKey, consul:gossip\.existingKey\.$/m,
      );
      match(text, /"encrypt": "\[secret\]"/);
      ok(!text.includes(Buffer.from("encrypted ").toString("base64").slice(0, 12)), "the made-up key is shown");
    });

    it("has a value of the right form for each encrypted one", async () => {
      const encrypted = (text: string) =>
        text
          .replace(/^ +vswitchCidr: .*\n/gm, "")
          .replace(/\b(address|vswitchId|vpcId|imageId|ackClusterId): [^,}\s]+/g, "$1: { secure: v1:a }");
      const { resources } = await given("  consul:certificates: { caDays: { secure: v1:b } }\n", encrypted);
      equal(resources.length, (await committedRun("prod")).resources.length);
    });

    it("names them where the program refuses what is left", async () => {
      const problem =
        /consul:migration\.tls: \["\[secret\]"\] - one of[^]*\nNot known here, [^\n]*: consul:migration\.tls\[0\]\.$/;
      await rejects(given("  consul:migration: { tls: [{ secure: v1:b }] }\n"), problem);
    });
  });

  it("says what is wrong with the command in one line", async () => {
    const wrong = await run("porduction");
    deepEqual([wrong.code, wrong.out], [2, ""]);
    match(wrong.error, /^preview: there is no Pulumi.porduction.yaml; stacks with a file are dev, local, prod, .*\n$/);
    deepEqual(await run(), {
      code: 2,
      out: "",
      error: "preview: one stack is needed, such as: npm run preview -- prod\n",
    });
    match(
      (await run("prod", "--briefly")).error,
      /^preview: there is no option --briefly \(npm run preview -- --help\)$/m,
    );
    match((await run("--help")).out, /^npm run preview -- STACK/);
    await rejects(preview("../prod"), /there is no Pulumi/);
  });
});
