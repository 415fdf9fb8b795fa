// What the stack of an application stores, if it follows the manual and the Consul stacks are from `init`. Everything
// is installed from the tarball. The instances and the Kubernetes provider are fakes.

import { deepEqual, equal, match, notEqual, ok } from "assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../cli/project/paths";
import { parseState } from "../../components/pulumi/decrypted-state";
import { createAccount } from "../support/alicloud/account";
import { startFakeAlicloud } from "../support/alicloud/server";
import { extractCommands, extractSection } from "../support/docs/documents";
import { forgetKubernetesObjects } from "../support/engine/alicloud/resources";
import { listCredentials } from "../support/engine/credentials";
import { copyExampleApplication, installPackage } from "../support/engine/installed-package";
import { Project, requirePulumi } from "../support/engine/project";
import { applyChange, Change } from "../support/program/setting-changes";
import { useCleanups } from "../support/runner/cleanup";
import { describeWeekly, itWeekly } from "../support/runner/scope";

const unattended = "--yes --skip-preview --non-interactive";
const vmTokens = extractSection(readFileSync(join(programDir, "docs/operations/vm-agents.md"), "utf8"), "## Tokens");

const vmProgram = `const pulumi = require("@pulumi/pulumi");
const { appAccess, consulOutputs } = require("consul-alicloud/outputs");
const consul = consulOutputs(new pulumi.StackReference(new pulumi.Config().require("consulStack")));
${/```ts\n([^]*?)```/.exec(vmTokens)?.[1] ?? ""}
exports.environment = environment;`;

/** With the Consul stacks' passphrase, a reader decrypts their outputs, as on a backend that does so for everyone. */
const passphrases = { decrypting: "", separate: "PULUMI_CONFIG_PASSPHRASE='of the application alone'" };
type Reader = keyof typeof passphrases;

describe("the state of an application's stack", function () {
  this.timeout("30m");
  const defer = useCleanups();
  let project: Project;

  before(async function () {
    await requirePulumi(this);
    const cloud = await startFakeAlicloud(createAccount("ap-southeast-5"));
    defer(() => cloud.stop());
    project = new Project("trial", cloud.env);
    defer(() => project.remove());

    const { workDir, envVars } = project;
    await installPackage(project);

    envVars.ACK_KUBECONFIG_FILE = join(workDir, "kubeconfig");
    writeFileSync(envVars.ACK_KUBECONFIG_FILE, cloud.account.clusters[0]?.kubeconfig ?? "");
    createApplications(workDir);
  });

  /** The example, and the manual's program for a VM. */
  function createApplications(workDir: string): void {
    copyExampleApplication(project);

    const billing = join(workDir, "billing");
    mkdirSync(billing);
    writeFileSync(join(billing, "index.js"), vmProgram);
    const runtime = "{ name: nodejs, options: { typescript: false } }";
    writeFileSync(join(billing, "Pulumi.yaml"), `name: billing\nruntime: ${runtime}\nmain: index.js\n`);
  }

  const shapes = [
    { shape: "one stack", name: "one", flags: "", servers: "one", agents: "one" },
    { shape: "two stacks", name: "two", flags: "--two-stacks", servers: "two-servers", agents: "two-agents" },
  ];

  for (const { shape, name, flags, servers, agents } of shapes) {
    (servers === agents ? describeWeekly : describe)(`with ${shape}`, function () {
      this.bail(true);
      const consulStacks = [...new Set([servers, agents])];
      /** Also those that a rotation has removed from the Consul stacks. */
      const credentials = new Map<string, string[]>();

      const change = (stack: string, settings: Change) =>
        project.editConfig((config) => applyChange(config, settings), stack);
      const up = (stack: string) => project.expectSuccess(`pulumi up -s ${stack} ${unattended}`);
      const runInApp = (app: string, reader: Reader, args: string) =>
        project.expectSuccess(`${passphrases[reader]} pulumi -C ${app} ${args}`);

      async function createAppStack(app: string, reader: Reader): Promise<void> {
        await runInApp(app, reader, `stack init ${name}-${reader}`);
        await runInApp(app, reader, `config set consulStack organization/consul/${agents}`);
      }

      /** Runs the manual's command. */
      async function handOverToken(reader: Reader, stack = agents): Promise<void> {
        const command = extractCommands(vmTokens).find((line) => line.includes("pulumi -C APP"));
        ok(command, "the manual does not say how a stack gets its token");

        const inApp = `${passphrases[reader]} pulumi -C billing -s ${name}-${reader}`;
        await project.expectSuccess(
          command.replace("--stack prod", `--stack ${stack}`).replace("pulumi -C APP", inApp),
        );
      }

      async function recordCredentials(): Promise<void> {
        for (const stack of consulStacks) {
          const json = await project.expectSuccess(`pulumi stack export -s ${stack} --show-secrets 2>/dev/null`);
          for (const [resource, forms] of listCredentials(parseState(json))) credentials.set(resource, forms);
        }
      }

      /** Updates an application's stack. @returns the names of the credentials in its decrypted state */
      async function deployApp(app: string, reader: Reader = "decrypting"): Promise<string[]> {
        const stack = `-s ${name}-${reader}`;
        forgetKubernetesObjects(project.regionFile);
        await runInApp(app, reader, `up ${stack} ${unattended}`);
        const state = await runInApp(app, reader, `stack export ${stack} --show-secrets 2>/dev/null`);

        const stored = [...credentials].filter(([, forms]) => forms.some((form) => state.includes(form)));
        return stored.map(([resource]) => resource).sort();
      }

      async function expectOnlyOwnToken(generation: number): Promise<void> {
        await recordCredentials();
        deepEqual(
          { orders: await deployApp("orders"), billing: await deployApp("billing") },
          { orders: [], billing: [`consul-access-billing-${generation}`] },
        );
      }

      before(async () => {
        const init = `npx consul-alicloud init ${name} --region ap-southeast-5 --cluster platform`;
        await project.expectSuccess(`${init} ${flags}`);

        const readme = readFileSync(join(project.workDir, "orders/README.md"), "utf8");
        const block = parse(/```yaml\n([^]*?)```/.exec(readme)?.[1] ?? "") as { config?: Record<string, object[]> };
        const exampleApps = (block.config ?? (block as Record<string, object[]>))["consul:apps"] ?? [];
        change(agents, { apps: [...exampleApps, { name: "billing" }, { name: "reports" }], machines: {} });

        forgetKubernetesObjects(project.regionFile);
        for (const stack of consulStacks) await up(stack);
        await recordCredentials();
      });

      for (const reader of ["decrypting", "separate"] as const) {
        it(`has no credential in Kubernetes, with a ${reader} passphrase`, async () => {
          await createAppStack("orders", reader);

          deepEqual(await deployApp("orders", reader), []);
        });

        it(`has only its own token on a VM, with a ${reader} passphrase`, async () => {
          await createAppStack("billing", reader);
          await handOverToken(reader);

          deepEqual(await deployApp("billing", reader), ["consul-access-billing-1"]);
        });
      }

      it("gets its token from `secret` in its own project, by the Consul stack's full name", async () => {
        const secret = "npx consul-alicloud secret appTokens.billing";
        const token = await project.expectSuccess(`${secret} --stack ${agents}`);

        equal(await project.expectSuccess(`cd billing && ${secret} --stack organization/consul/${agents}`), token);
        match(await project.expectFailure(`cd billing && ${secret} --stack ${name}-decrypting`), /stack's full name/);
      });

      it("rejects the empty token that the manual's command stores if `secret` fails", async () => {
        await handOverToken("decrypting", "mistyped");
        const text = await project.expectFailure(`pulumi -C billing up -s ${name}-decrypting ${unattended}`);
        await handOverToken("decrypting");

        match(text, /the token of application "billing" is empty/);
      });

      for (const credential of ["gossip", "ca", "agent-token", "management-token"]) {
        itWeekly(`has no other credential after \`rotate ${credential}\``, async () => {
          const knownCount = credentials.size;
          await project.expectSuccess(`npx consul-alicloud rotate ${credential} --stack ${servers} --yes`);

          await expectOnlyOwnToken(1);
          ok(credentials.size > knownCount, "the rotation has generated nothing");
        });
      }

      // `rotate app-token` needs an API server to restart the pods, so this makes its edits.
      itWeekly("has no other credential after the applications' tokens are rotated", async () => {
        change(agents, { "apps.0.tokenGeneration": 2, "apps.2.tokenGeneration": 2 });
        await up(agents);
        await handOverToken("decrypting");
        await expectOnlyOwnToken(2);

        const revocation = { "apps.0.revokedGeneration": 1, "apps.2.revokedGeneration": 1 };
        change(agents, { ...revocation, "gate.allowDeletion": ["app-tokens"] });
        await up(agents);
        await expectOnlyOwnToken(2);
      });

      it("has the management token only while the Consul stack exports its secrets", async () => {
        change(agents, { exportSecrets: true });
        await up(agents);
        match((await deployApp("orders")).join(), /consul-trust-management-token/);
        deepEqual(await deployApp("orders", "separate"), []);

        change(agents, { exportSecrets: false });
        await up(agents);
        deepEqual(await deployApp("orders"), []);
      });

      it("gives a VM's stack the same user data as the output did, so that no instance reboots", async () => {
        const secret = `npx consul-alicloud secret machineUserData --stack ${agents}`;
        await project.expectSuccess(`${secret} | pulumi -C billing -s ${name}-decrypting config set --secret userData`);
        const json = await runInApp("billing", "decrypting", `config get -s ${name}-decrypting userData --json`);

        const state = await project.expectSuccess(`pulumi stack export -s ${agents} --show-secrets 2>/dev/null`);
        const userData = parseState(state).find(({ outputs }) => outputs?.machineUserData)?.outputs?.machineUserData;
        notEqual(userData, undefined);
        equal((JSON.parse(json) as { value: string }).value, userData);
      });
    });
  }
});
