import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { spawn } from "child_process";
import { once } from "events";
import { appendFileSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { join } from "path";
import type { AgentStackReport } from "../../cli/commands/init/agent-stack";
import { InitReport } from "../../cli/commands/init/report";
import { findOnPath } from "../../lib/util/executable";
import { useCleanups } from "../support/runner/cleanup";
import { elementAt } from "../support/harness/health";
import { addSecondCluster, createAccount } from "../support/alicloud/account";
import { FakeAlicloud, startFakeAlicloud } from "../support/alicloud/server";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { skipFor } from "../support/runner/tools";

// Runs `init` in a copy of the repository, with the real Pulumi CLI and a fake account.

const cli = "node --require ./lib/typescript-loader.js cli.js";
const init = `${cli} init --region ap-southeast-5 --cluster platform`;

describe("init, with the Pulumi CLI", function () {
  this.timeout(600_000);
  let fake: FakeAlicloud;
  let project: Project;
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    fake = await startFakeAlicloud();
    defer(() => fake.stop());
  });

  beforeEach(() => {
    fake.account = createAccount("ap-southeast-5");
    project = new Project("trial", fake.env);
    project.useFakeServers();
    project.envVars.ACK_KUBECONFIG_FILE = join(project.workDir, "kubeconfig");
    writeFileSync(project.envVars.ACK_KUBECONFIG_FILE, getCluster().kubeconfig);
    // Not cli/bin.js, which would install the dependencies again.
    writeFileSync(join(project.workDir, "cli.js"), 'require("./cli/main").main();');
  });
  afterEach(() => project.remove());

  const getCluster = () => elementAt(fake.account.clusters);
  const readStackFile = (stack: string) => readFileSync(join(project.workDir, `Pulumi.${stack}.yaml`), "utf8");
  const listTrialFiles = () => readdirSync(project.workDir).filter((name) => name.startsWith("Pulumi.trial"));

  async function listStacks(): Promise<string[]> {
    const stacks = JSON.parse(await project.expectSuccess("pulumi stack ls --json")) as { name: string }[];
    return stacks.map(({ name }) => name);
  }

  /**
   * Runs a command in a pseudo-terminal, without a passphrase in the environment.
   * @param dialogue each prompt to wait for, and the keys to press
   */
  async function runInTerminal(context: Mocha.Context, command: string, dialogue: [RegExp, string][]) {
    if (process.platform !== "linux" || findOnPath("script") === undefined) skipFor(context, "needs util-linux script");

    const env = {
      ...process.env,
      ...project.envVars,
      PULUMI_CONFIG_PASSPHRASE: undefined,
      ALIBABA_CLOUD_REGION: undefined,
    };
    const args = ["--quiet", "--return", "--flush", "--command", `stty cols 200; ${command}`, "/dev/null"];
    const child = spawn("script", args, { cwd: project.workDir, env });

    let screen = "";
    let answeredUpTo = 0;
    child.stdout.on("data", (data: Buffer) => {
      screen += data.toString();
      if (!dialogue[0]?.[0].test(screen.slice(answeredUpTo))) return;
      answeredUpTo = screen.length;
      child.stdin.write(dialogue.shift()?.[1]);
    });

    const deadline = setTimeout(() => child.kill(), 300_000);
    const [status] = (await once(child, "close")) as [number];
    clearTimeout(deadline);
    deepEqual(dialogue, [], screen);
    return { status, screen };
  }

  it("creates and selects a stack that needs no further command, and never overwrites it", async () => {
    match(
      await project.expectSuccess(`${init} trial`),
      /^Wrote Pulumi\.trial\.yaml\.$[^]*^ {2}pulumi up -s trial --suppress-outputs$/m,
    );
    const written = readStackFile("trial");
    match(written, /^ +# Pinned, so that/m);

    const again = await project.run(`${init} trial`);
    deepEqual([again.status, readStackFile("trial")], [2, written]);

    match(await project.expectSuccess("pulumi preview --non-interactive"), /DaemonSet/);
  });

  it("takes a block that is appended as the manual prints it, and warns about one at the left margin", async () => {
    await project.expectSuccess(`${init} trial`);
    const blocks = "  consul:apps:\n    - { name: orders, namespace: shop }\nconsul:logLevel: debug\n";
    appendFileSync(join(project.workDir, "Pulumi.trial.yaml"), blocks);

    const text = await project.expectSuccess("pulumi preview --non-interactive");

    match(text, /consul:index:AccessTokens/);
    match(text, /warning: consul:logLevel is ignored, because it is not under `config:` in Pulumi\.trial\.yaml/);
  });

  it("adds pipelines once, whose check names a violated policy", async () => {
    await project.expectSuccess(`rm Pulumi.*.yaml && ${init} prod`);
    match(await project.expectSuccess(`${cli} init --pipelines gitlab`), /^Every merge deploys prod\.$/m);
    match(await project.expectFailure(`${cli} init --pipelines gitlab`), /will not overwrite \.gitlab\/consul\.yml/);

    await project.expectSuccess("pulumi config set --path consul:servers.protect false");
    const { status, text } = await project.run(`${cli} preview prod --live`);

    match(text, /The preview failed[^]*Violates the policy `protected-in-prod`/);
    match(text, /^- `+ ?protected-in-prod \(\S+ consul-consul-1\) .*protect/m);
    match(text, /consul:alerts is not set/);
    equal(status, 1);
  });

  it("creates two stacks for a private cluster, without anyone's kubeconfig", async () => {
    Object.assign(getCluster(), { publicEndpoint: undefined });
    const output = await project.expectSuccess(`${init} trial --two-stacks --json 2>/dev/null`);

    match((JSON.parse(output) as InitReport).warnings.join(), /only a private endpoint/);
    deepEqual(await listStacks(), ["trial-agents", "trial-servers"]);
    match(readStackFile("trial-agents"), /^ {2}consul:serversStack: organization\/consul\/trial-servers$/m);
    match(readStackFile("trial-agents"), /ackClusterId: \w+\n +privateEndpoint: true/);
    doesNotMatch(readStackFile("trial-agents"), /kubeconfig/);
  });

  it("adds an agent stack to a stack that exists in the backend, and to no other", async () => {
    addSecondCluster(fake.account);
    const command = `${cli} init trial-b --join trial --cluster platform-b`;
    await project.expectSuccess(`${init} trial --files-only`);
    match(await project.expectFailure(command), /no stack named 'trial' found/);
    deepEqual(listTrialFiles(), ["Pulumi.trial.yaml"]);

    await project.expectSuccess("pulumi stack init trial");
    match(await project.expectSuccess(command), /allowedCidrs\.nodes +10\.16\.8\.0\/24/);
    deepEqual(await listStacks(), ["trial", "trial-b"]);
    match(readStackFile("trial-b"), /^ {2}consul:serversStack: organization\/consul\/trial$/m);
  });

  describe("--join", () => {
    const joinTrial = async (options = ""): Promise<AgentStackReport> => {
      const command = `${cli} init trial-b --join trial --cluster platform-b --json ${options} 2>/dev/null`;
      return JSON.parse(await project.expectSuccess(command)) as AgentStackReport;
    };
    const vault = /^secretsprovider: hashivault:/m;

    beforeEach(async () => {
      addSecondCluster(fake.account);
      await project.expectSuccess(`${init} trial --files-only && ${formatStackInit("trial")}`);
    });

    it("uses the joined stack's secrets provider", async () => {
      await joinTrial();

      match(readStackFile("trial-b"), vault);
      doesNotMatch(readStackFile("trial-b"), /encryptionsalt/);
    });

    it("prints commands that create the stack with that provider, and set secrets of any name", async () => {
      const names = ["2", "api-key", "db.password"];
      const paths = names.map((name) => `--secret 'consul:contentsSecrets["${name}"]=old'`);
      await project.expectSuccess(`pulumi config set-all -s trial --path ${paths.join(" ")}`);

      const { next } = await joinTrial("--files-only");
      for (const command of next.filter((line) => /^pulumi (stack|config)/.test(line))) {
        await project.expectSuccess(`printf new | ${command}`);
      }

      const secrets = await project.expectSuccess("pulumi config get -s trial-b consul:contentsSecrets 2>/dev/null");
      deepEqual(JSON.parse(secrets), Object.fromEntries(names.map((name) => [name, "new"])));
      match(readStackFile("trial-b"), vault);
    });
  });

  it("leaves nothing behind if the second stack exists in the backend, and keeps that one", async () => {
    await project.expectSuccess("pulumi stack init trial-agents");
    rmSync(join(project.workDir, "Pulumi.trial-agents.yaml"));
    const { status, text } = await project.run(`${init} trial --two-stacks`);

    match(text, /the stack trial-agents already exists in the Pulumi backend/);
    deepEqual([status, listTrialFiles(), await listStacks()], [2, [], ["trial-agents"]]);
  });

  it("leaves nothing behind if it is interrupted between the two stacks", async () => {
    const wrapper = `#!/bin/sh
[ "$1 $2 $3" != "stack init trial-agents" ] || kill -TERM $PPID
exec '${findOnPath("pulumi")}' "$@"`;
    writeFileSync(join(project.workDir, "pulumi"), wrapper, { mode: 0o755 });
    const { status } = await project.run(`PATH="$PWD:$PATH" ${init} trial --two-stacks`);

    deepEqual([status, listTrialFiles(), await listStacks()], [130, [], []]);
  });

  it("needs a passphrase without a terminal, unless it writes only the files", async () => {
    match(await project.expectFailure(`env -u PULUMI_CONFIG_PASSPHRASE ${init} trial`), /Set PULUMI_CONFIG_PASSPHRASE/);
    deepEqual(listTrialFiles(), []);

    const output = await project.expectSuccess(`env -u PULUMI_CONFIG_PASSPHRASE ${init} trial --files-only`);
    match(output, /pulumi stack init trial/);
    deepEqual([listTrialFiles(), await listStacks()], [["Pulumi.trial.yaml"], []]);
  });

  it("asks for what is missing in a terminal, and again after an invalid answer", async function () {
    fake.account = createAccount("cn-hongkong", ["b", "c", "d"]);
    const { status, screen } = await runInTerminal(this, `${cli} init trial`, [
      [/Passphrase that/, "correct horse\r"],
      [/Repeat/, "correct horse\r"],
      [/Region of the ACK cluster: /, "Hong Kong\r"],
      [/not a region ID[^]*Region of the ACK cluster: /, "cn-hongkong\r"],
      [/platform[^]*ACK cluster \(.*\[1\]: /, "\r"],
      [/Environment .*\[dev\]: /, "prod\r"],
      [/Use cn-hongkong-d .*\[no\]: /, "y\r"],
    ]);

    equal(status, 0, screen);
    doesNotMatch(screen, /horse/);
    match(readStackFile("trial"), /environment: prod$[^]*systemDiskEncrypted: false$/m);
    await project.expectSuccess("PULUMI_CONFIG_PASSPHRASE='correct horse' pulumi config set --secret key value");
  });

  it("stops on Ctrl-C at a prompt", async function () {
    const { status } = await runInTerminal(this, `${cli} init trial --files-only`, [[/Region of/, "\x03"]]);

    equal(status, 130);
    ok(!existsSync(project.stackFile));
  });
});
