import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "assert/strict";
import { execFile } from "child_process";
import { cpSync, writeFileSync } from "fs";
import { join } from "path";
import { promisify } from "util";
import { previewCommand } from "../../cli/commands/preview/command";
import { formatPreview } from "../../cli/commands/preview/format";
import { formatGoldenFile, readGoldenFile } from "../../cli/commands/preview/golden-files";
import { preview } from "../../cli/commands/preview/preview";
import { environments } from "../../cli/offline/fixtures";
import { programDir } from "../../cli/project/paths";
import { recommendedVersion } from "../../lib/consul/versions/releases";
import { runCommittedStack } from "../support/program/committed-run";
import { copyStackFiles, readProjectFile } from "../support/project/project-files";
import { runCommand } from "../support/cli/run-command";
import { useTempDir } from "../support/runner/temp-dir";

/** Runs the command and returns its exit code, stdout and stderr. */
async function runPreview(...args: string[]) {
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
  const projectDir = useTempDir();

  before(() => {
    copyStackFiles(projectDir);
    Object.assign(require(projectModule) as object, { projectDir });
  });

  after(() => {
    Object.assign(require(projectModule) as object, { projectDir: programDir });
  });

  for (const environment of environments) {
    it(`lists every resource of ${environment}, shows files as text and masks secrets`, async () => {
      const { resources, secrets, outputs } = await runCommittedStack(environment);
      const { code, out } = await runPreview(environment, "--full");
      equal(code, 0);

      const lines = out.split("\n").map((line) => line.trim());
      for (const { name } of resources) {
        ok(
          lines.some((line) => line.startsWith(`${name} (`)),
          name,
        );
      }
      match(out, /"datacenter": "[a-z0-9-]+"/, "configuration files are text");
      match(out, /^[a-z-]+: \d+ resources\n(No differences|Differences) from test\/expected\//);

      const sensitive = Object.values(outputs).flatMap(({ value, secret }) => (secret ? [String(value)] : []));
      for (const secret of [...secrets, ...sensitive]) {
        for (const form of [secret, JSON.stringify(secret).slice(1, -1), Buffer.from(secret).toString("base64")]) {
          ok(!out.includes(form), `the preview of ${environment} leaks a secret`);
        }
      }
    });
  }

  it("shows user data as the script that the instance will run", async () => {
    const { out } = await runPreview("prod", "--full");
    equal(out.match(/\| {3}#cloud-boothook$/gm)?.length, 3);
    ok(out.includes(`ExecStart=/usr/local/lib/consul/versions/${recommendedVersion}/consul agent`));
  });

  it("shows the resource tree, with protection and dependencies, between two copies of the summary", async () => {
    const { out } = await runPreview("prod");
    match(out, /^consul \(consul EcsServers\)\n {2}consul-consul-1-data \(alicloud EcsDisk, protected\)$/m);
    match(out, /^ {2}consul-consul-2 \(alicloud Instance, protected\)$/m);
    match(out, /^ {2}consul-agent \(kubernetes DaemonSet, after the servers and consul-agent-secrets\)$/m);
    match(out, /^consul-deletion-protection \(pulumi Stash, protected, after the whole cluster\)$/m);
    ok(!out.includes("cloud-boothook"));

    const summary = out.split("\n").slice(0, 3);
    match(summary[1] ?? "", /^(No differences|Differences) from test\/expected\/prod\.json/);
    equal(summary[2], "No policy violations.");
    ok(out.endsWith(`\n\n${summary.join("\n")}\n`), out.slice(-300));
    ok(!out.includes("\x1b"), "no colours without a terminal");
  });

  it("adds colours on request without changing the text", async () => {
    const result = await preview("local");
    const coloured = formatPreview(result, { colours: true });
    match(coloured, /^\x1b\[32mNo policy violations\.\x1b\[39m$/m);
    equal(coloured.replace(/\x1b\[\d+m/g, ""), formatPreview(result));
  });

  it("exits normally if the reader closes the pipe", async () => {
    const preload = join(projectDir, "preload.js");
    writeFileSync(preload, `require(${JSON.stringify(projectModule)}).projectDir = __dirname;`);

    // `true` exits without reading, before the command writes anything.
    const pipeline =
      '{ "$0" -r ./lib/typescript-loader.js -r "$1" cli/bin.js preview prod; echo "status $?" >&2; } | true';
    const { stderr } = await promisify(execFile)("sh", ["-c", pipeline, process.execPath, preload], {
      cwd: programDir,
    });
    match(stderr, /^(warning: .*consul:version .*\n)?status 0\n$/);
  });

  it("shows added, removed and changed resources as a line diff against the snapshot", async () => {
    const snapshot = JSON.parse(readGoldenFile("prod") ?? "") as {
      resources: { urn: string; name: string; inputs: Record<string, unknown> }[];
    };
    snapshot.resources = snapshot.resources.filter(({ name }) => name !== "consul-sg");
    snapshot.resources.push({
      ...snapshot.resources[0],
      urn: "urn:pulumi:a::b::c:d:Gone::gone",
    } as (typeof snapshot.resources)[0]);
    const instance = snapshot.resources.find(({ name }) => name === "consul-consul-1");
    ok(instance);
    instance.inputs.userData = (instance.inputs.userData as string[]).map((line) => line.replace('"info"', '"debug"'));

    const text = formatPreview(await preview("prod", JSON.stringify(snapshot)));
    match(text, /^prod: \d+ resources\nDifferences from test\/expected\/prod\.json: 1 added, 1 removed, 1 changed\.\n/);
    match(text, /^ {2}\+ consul-sg \(alicloud SecurityGroup\) added$/m);
    match(text, /^ {2}- gone \(c Gone\) removed$/m);
    match(text, /^ {2}~ consul-consul-1 \(alicloud Instance\) changed$/m);
    match(text, /^ {6}- +"log_level": "debug",$/m);
    match(text, /^ {6}\+ +"log_level": "info",$/m);
    equal(text.match(/^ {2}[~+-] /gm)?.length, 3);
  });

  it("reports that there are no differences", async () => {
    const snapshot = formatGoldenFile(await runCommittedStack("local"));
    match(formatPreview(await preview("local", snapshot)), /^No differences from test\/expected\/local.json\.$/m);
  });

  it("reports that the stack has no snapshot", async () => {
    const result = { ...(await preview("local")), differences: undefined };
    match(formatPreview(result), /^local: \d+ resources\nNo committed snapshot of local to compare with\.\n/);
  });

  it("prints the result as JSON", async () => {
    const { out, code } = await runPreview("dev", "--json");
    equal(code, 0);
    const json = JSON.parse(out) as Awaited<ReturnType<typeof preview>>;
    deepEqual([json.stack, json.differences, json.violations], ["dev", json.differences, []]);
    ok(json.resources.length > 20);
  });

  it("names the rule and the resource of a policy violation", async () => {
    const result = await preview("prod");
    const urn = result.resources.find(({ name }) => name === "consul-consul-1-data")?.urn;
    ok(urn);

    const text = formatPreview({ ...result, violations: [{ rule: "encrypted-disks", urn, message: "is plain" }] });
    match(text, /^ {2}encrypted-disks: consul-consul-1-data \(alicloud EcsDisk\) is plain$/m);
    equal(text.match(/^1 policy violation\.$/gm)?.length, 2);
  });

  describe("of an edited stack file", () => {
    const directory = useTempDir();

    const previewWith = (extraConfig: string, change = (text: string) => text) => {
      const file = change(readProjectFile("Pulumi.prod.yaml"));
      writeFileSync(join(directory, "Pulumi.mine.yaml"), `${file.trimEnd()}\n${extraConfig}`);
      return preview("mine", undefined, directory);
    };

    before(() => {
      cpSync(join(programDir, "Pulumi.yaml"), join(directory, "Pulumi.yaml"));
    });

    it("shows every resource and lists the unresolved settings", async () => {
      const result = await previewWith(
        "  alicloud:accessKey: { secure: v1:a }\n  consul:gossip: { existingKey: { secure: v1:b } }\n",
      );
      equal(result.resources.length, (await runCommittedStack("prod")).resources.length);

      const text = formatPreview(result, { full: true });
      match(
        text,
        /^Not resolved in this preview, because only the Pulumi CLI can read them: alicloud:accessKey, consul:gossip\.existingKey\.$/m,
      );
      match(text, /"encrypt": "\[secret\]"/);
      ok(
        !text.includes(Buffer.from("encrypted ").toString("base64").slice(0, 12)),
        "the placeholder key is not masked",
      );
    });

    it("ends with the keys that Pulumi would ignore", async () => {
      const text = formatPreview(await previewWith("  consul-alicloud:dns: {}\nconsul:peers: []\n"));

      match(text, /\nconsul:peers is ignored, .* `config:`\.\nconsul-alicloud:dns is ignored, .* consul:dns\.\n$/);
    });

    it("masks secret settings that are not encrypted", async () => {
      const alerts = {
        webhookUrl: "https://oapi.dingtalk.com/robot/send?access_token=s3cret&a='b'",
        signingSecret: 's3cret"signing',
        heartbeatUrl: "https://ping.example.com/s3cret",
      };
      const result = await previewWith(
        `  consul:alerts: ${JSON.stringify(alerts)}\n  consul:registryCredentials: { username: ci, password: s3cret }\n`,
      );
      const text = formatPreview(result, { full: true });

      match(text, /consul-alerts\.service/);
      match(text, /"auth":"\[secret\]"/);
      doesNotMatch(text + JSON.stringify(result), /s3cret/);
    });

    it("substitutes a valid placeholder for each encrypted value", async () => {
      const encryptValues = (text: string) =>
        text
          .replace(/^ +vswitchCidr: .*\n/gm, "")
          .replace(/\b(address|vswitchId|vpcId|imageId|ackClusterId): [^,}\s]+/g, "$1: { secure: v1:a }");
      const { resources } = await previewWith("  consul:certificates: { caDays: { secure: v1:b } }\n", encryptValues);
      equal(resources.length, (await runCommittedStack("prod")).resources.length);
    });

    it("lists the unresolved settings after a validation error", async () => {
      const expectedError =
        /consul:migration\.tls: \["\[secret\]"\] - must be one of[^]*\nNot resolved in this preview, [^\n]*: consul:migration\.tls\[0\]\.$/;
      await rejects(previewWith("  consul:migration: { tls: [{ secure: v1:b }] }\n"), expectedError);
    });
  });

  it("reports an unknown stack in one line", async () => {
    const { code, out, error } = await runPreview("porduction");

    deepEqual([code, out], [2, ""]);
    match(error, /^preview: stack file Pulumi.porduction.yaml not found; available stacks: dev, local, prod, .*\n$/);
    await rejects(preview("../missing"), /stack file Pulumi\.missing\.yaml not found/);
  });

  it("requires a stack if none is selected", async () => {
    // Hide the Pulumi CLI, so that the command cannot query the developer's backend for a selected stack.
    const { PATH } = process.env;
    process.env.PATH = projectDir;
    const result = await runPreview().finally(() => (process.env.PATH = PATH));

    deepEqual(result, {
      code: 2,
      out: "",
      error: "preview: no stack selected. Pass --stack NAME, or run `pulumi stack select NAME`\n",
    });
  });

  it("rejects an unknown option and points to --help", async () => {
    const { code, error } = await runPreview("prod", "--briefly");

    equal(code, 2);
    match(error, /^preview: unknown option '--briefly'\nRun `.*preview .*--help` for usage\.\n$/);
    match((await runPreview("--help")).out, /^Usage: consul-alicloud preview \[options\] \[stack\]/);
  });
});
