// The secrets that a stack does not export, after operations that end halfway and across releases.

import { deepEqual, equal, match, ok } from "assert/strict";
import { appendFileSync, copyFileSync, existsSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { getStackOutputs } from "../../cli/deployment/state";
import { programDir } from "../../cli/project/paths";
import { parseState, State } from "../../components/pulumi/decrypted-state";
import { initStack, initStackFile } from "../../hack/generate/init-stack";
import { clusterComponentType, storedOutputsName, storedOutputsType } from "../../lib/state/resource-names";
import { secretOutputs } from "../../stacks/outputs";
import { createAccount } from "../support/alicloud/account";
import { startFakeAlicloud } from "../support/alicloud/server";
import { checkOutOrSkip, Project, requirePulumi } from "../support/engine/project";
import { readRegion, setInstanceStatus } from "../support/engine/region";
import { previewOperations } from "../support/engine/steps";
import { formatStackInit } from "../support/engine/vault";
import { applyChange, Change } from "../support/program/setting-changes";
import { unprotectNewStashes } from "../support/released/stateful";
import { useCleanups } from "../support/runner/cleanup";
import { itWeekly } from "../support/runner/scope";
import { useTempDir } from "../support/runner/temp-dir";

/** The first release with consul:exportSecrets, and the last one without it. */
const [firstRelease, earlierRelease] = ["99aaafc1", "c228c951"];

/** cli/bin.js would run `npm ci` in the copy, whose node_modules is a link to this checkout's. */
const cli = `node --require ./lib/typescript-loader.js --eval 'require("./cli/main").main()' -- cli`;

describe("the stored outputs of the stack that `init` writes", function () {
  this.timeout("20m");
  const defer = useCleanups();
  const directory = useTempDir();
  let project: Project;
  let secretsBeforeUpgrade: Record<string, unknown>;
  let secrets: Record<string, unknown>;

  const change = (settings: Change) => project.editConfig((config) => applyChange(config, settings));

  function loadProgram(source: string): void {
    const saved = `${project.stackFile}.deployed`;
    const settings = existsSync(saved) ? readFileSync(saved) : undefined;

    project.loadProgram(source);
    project.useFakeServers();
    if (settings) writeFileSync(saved, settings);
  }

  async function readState(): Promise<State> {
    return parseState(await project.expectSuccess(`pulumi stack export -s ${initStack} --show-secrets 2>/dev/null`));
  }

  function pickSecrets(outputs: Readonly<Record<string, unknown>> = {}): Record<string, unknown> {
    return Object.fromEntries(secretOutputs.map((name) => [name, outputs[name]]));
  }

  /** What the commands see. */
  const readSecrets = async () => pickSecrets(getStackOutputs(await readState()));

  async function readExportedSecrets(): Promise<Record<string, unknown>> {
    return pickSecrets((await readState()).find(({ type }) => type === "pulumi:pulumi:Stack")?.outputs);
  }

  async function expectStoppedDestroy(): Promise<void> {
    match(await project.expectFailure(`${project.destroy} --run-program`), /is protected/);
    ok(Object.keys(readRegion(project.regionFile).instances).length === 3, "a server was deleted");
  }

  before(async function () {
    await requirePulumi(this);
    const source = checkOutOrSkip(this, firstRelease, directory);
    const cloud = await startFakeAlicloud(createAccount("ap-southeast-5"));
    defer(() => cloud.stop());
    project = new Project(initStack, cloud.env, { source });
    defer(() => project.remove());

    copyFileSync(join(source, initStackFile), project.stackFile);
    change({ cluster: { context: "fake" }, machines: {}, "apps.1": { name: "billing" } });
    project.useFakeServers();
    await project.expectSuccess(`${formatStackInit(initStack)} && ${project.up}`);
    secretsBeforeUpgrade = await readSecrets();

    loadProgram(programDir);
    await project.expectSuccess(project.up);
    secrets = await readSecrets();
    ok(Object.values(secrets).every(Boolean));
    project.saveDeployment();
  });

  beforeEach(() => project.restoreDeployment());

  it("are the same after an upgrade, except for the script in the VMs' user data", () => {
    deepEqual({ ...secrets, machineUserData: "" }, { ...secretsBeforeUpgrade, machineUserData: "" });
  });

  // test/engine/refused-destroy.test.ts compares the whole state after the other kinds of destroy.
  it("survive `destroy --run-program` if the protection stops it", async () => {
    await expectStoppedDestroy();

    deepEqual(await readSecrets(), secrets);
  });

  it("are deleted by a destroy that succeeds", async () => {
    await project.expectSuccess(`pulumi state unprotect -s ${initStack} --all --yes && ${project.destroy}`);

    deepEqual(await readState(), []);
  });

  it("are exported again after an opt-out, and an opt-in that is not deployed breaks no other operation", async () => {
    change({ exportSecrets: true });
    deepEqual(await previewOperations(project, `-s ${initStack}`), { "consul-outputs": ["delete"] });
    await project.expectSuccess(project.up);
    deepEqual(await readExportedSecrets(), secrets);

    change({ exportSecrets: false });
    const [id = ""] = Object.keys(readRegion(project.regionFile).instances);
    setInstanceStatus(project.regionFile, id, "Stopped");
    await project.expectSuccess(`pulumi refresh -s ${initStack} --run-program --yes --skip-preview`);
    equal((await readState()).find((resource) => resource.id === id)?.outputs?.status, "Stopped");

    await expectStoppedDestroy();
    deepEqual(await readExportedSecrets(), secrets);
  });

  itWeekly("leave a valid state if an opt-out and an opt-in are first applied to single resources", async () => {
    for (const exportSecrets of [true, false]) {
      change({ exportSecrets });
      for (const flag of ["--target", "--exclude"]) {
        await project.run(`${project.up} ${flag} '**::consul-owned-objects'`);
      }

      await project.expectSuccess(project.up);
      deepEqual(await readSecrets(), secrets);
    }
  });

  it("are printed by `secret`, whatever mistake the stack file has", async () => {
    const printToken = () => project.expectSuccess(`${cli} secret managementToken -s ${initStack} 2>/dev/null`);

    change({ raftMultiplyer: 2 });
    equal(await printToken(), `${String(secrets.managementToken)}\n`);

    appendFileSync(project.stackFile, "consul:logLevel: [debug\n");
    equal(await printToken(), `${String(secrets.managementToken)}\n`);
  });

  it("are needed by every command, until an update stores them again", async () => {
    const urn = (await readState()).find(({ type }) => type === storedOutputsType)?.urn ?? "";
    const edit = `del(.deployment.resources[] | select(.urn == "${urn}").outputs)`;
    const stack = `-s ${initStack}`;
    await project.expectSuccess(`pulumi stack export ${stack} | jq '${edit}' | pulumi stack import ${stack}`);

    for (const command of ["status", "logs consul-1", "secret managementToken", "exec -- consul members"]) {
      const text = await project.expectFailure(`${cli} ${command.replace(/^\w+/, `$& ${stack}`)}`);
      match(text, /(lack the management token|no secret managementToken).* run `pulumi up -s init-prod /, command);
    }

    await project.expectSuccess(project.up);
    deepEqual(await readSecrets(), secrets);
  });

  itWeekly("let the project be rolled back", async function () {
    try {
      loadProgram(checkOutOrSkip(this, firstRelease, directory));
      await unprotectNewStashes((args) => project.expectSuccess(`pulumi ${args}`), initStack);
      await project.expectSuccess(project.up);
      deepEqual(await readSecrets(), secretsBeforeUpgrade);

      project.restoreDeployment();
      loadProgram(checkOutOrSkip(this, earlierRelease, directory));
      await unprotectNewStashes((args) => project.expectSuccess(`pulumi ${args}`), initStack);
      change({ exportSecrets: undefined });
      await project.expectSuccess(project.up);
      deepEqual((await readExportedSecrets()).managementToken, secrets.managementToken);
    } finally {
      loadProgram(programDir);
    }
  });
});

describe("an update whose program throws before it has registered its outputs", () => {
  const defer = useCleanups();
  const cases = [
    { type: storedOutputsType, name: storedOutputsName, error: /there is no such folder/ },
    {
      type: clusterComponentType,
      name: "consul",
      program: 'new ConsulCluster("consul", { raftMultiplyer: 2 } as never);',
      error: /unknown setting/,
    },
  ];

  for (const { type, name, program, error } of cases) {
    it(`keeps the outputs of ${type}`, async function () {
      await requirePulumi(this);
      const project = new Project("typo");
      defer(() => project.remove());

      const stored = { managementToken: "deployed" };
      const deployment = `new (require("@pulumi/pulumi").ComponentResource)("${type}", "${name}")`;
      writeFileSync(join(project.workDir, "index.ts"), `${deployment}.registerOutputs(${JSON.stringify(stored)});`);
      await project.expectSuccess(`pulumi stack init typo && ${project.up}`);

      project.loadProgram(programDir);
      const config = {
        "consul:environment": "dev",
        "consul:version": "2.1.1",
        "consul:servers": { platform: "kubernetes" },
        "consul:cluster": { context: "fake" },
        "consul:contents": "missing",
      };
      appendFileSync(project.stackFile, `config: ${JSON.stringify(config)}\n`);
      if (program) project.writeProgram(program);
      match(await project.expectFailure(project.up), error);

      const state = parseState(await project.expectSuccess("pulumi stack export -s typo 2>/dev/null"));
      deepEqual(state.find((resource) => resource.type === type)?.outputs, stored);
    });
  }
});
