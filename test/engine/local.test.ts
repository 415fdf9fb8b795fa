import { LocalWorkspace, OutputMap, Stack } from "@pulumi/pulumi/automation";
import { deepEqual, equal, match, ok } from "assert/strict";
import { execFileSync } from "child_process";
import { randomBytes } from "crypto";
import { readdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { secretOutputs } from "../../stacks/outputs";
import { useCleanups } from "../support/runner/cleanup";
import { listDocumentedPulumiCommands, pulumiCommandGroups } from "../support/docs/tested-commands";
import { Project, requireLanguageHost, requirePulumi } from "../support/engine/project";

/** Adds options to a shell command, before any input redirection. */
function withOptions(command: string, ...options: readonly string[]): string {
  const [base = "", ...redirections] = command.split(" <");
  return [[base, ...options].join(" "), ...redirections].join(" <");
}

const stringify = (value: unknown) => (typeof value === "string" ? value : JSON.stringify(value));

describe("the local stack", function () {
  this.timeout(900_000);
  let project: Project;
  let stack: Stack;
  let outputs: OutputMap;
  /** The stack file before the documented commands edit it. */
  let settings: string;
  /** Runs a command from the docs non-interactively. */
  let pulumi: (command: string, input?: string) => string;
  const defer = useCleanups();

  const listResources = async () =>
    ((await stack.exportStack()).deployment as { resources?: { urn: string; type: string }[] }).resources ?? [];

  before(async function () {
    await requirePulumi(this);
    // A documented command reads a secret from $KUBECONFIG. Any file will do.
    project = new Project("local", { KUBECONFIG: join(programDir, "package.json") });
    defer(() => project.remove());
    const { workDir, envVars } = project;
    pulumi = (command, input) =>
      execFileSync("sh", ["-c", `${command} --non-interactive`], {
        cwd: workDir,
        env: { ...process.env, ...envVars },
        encoding: "utf8",
        input,
      }).trim();
    stack = await LocalWorkspace.createOrSelectStack({ stackName: "local", workDir }, { envVars });
    defer(() => stack.destroy());
  });

  it("is previewed without creating anything", async () => {
    const { changeSummary } = await stack.preview();
    ok((changeSummary.create ?? 0) > 10, JSON.stringify(changeSummary));
    deepEqual(Object.keys(changeSummary), ["create"]);
    deepEqual(await listResources(), []);
  });

  it("deploys with every secret output marked as secret and encrypted in the state", async () => {
    const { summary, outputs: deployed, stdout } = await stack.up();
    equal(summary.result, "succeeded");
    outputs = deployed;

    // Outputs of disabled features are empty, and not secret.
    const secrets = secretOutputs.filter((name) => !["", "{}"].includes(stringify(deployed[name]?.value)));
    ok(secrets.length > 3);
    deepEqual(
      Object.keys(outputs)
        .filter((name) => outputs[name]?.secret)
        .sort(),
      [...secrets].sort(),
    );

    // Reads the backend's files, because the Automation API decrypts an export.
    const state = readdirSync(project.backend, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => readFileSync(join(entry.parentPath, entry.name), "utf8"))
      .join("\n");
    ok(state.includes('"ciphertext"'), "no state in the backend");
    for (const name of secrets) {
      const value = String(outputs[name]?.value);
      match(value, /^.{36,44}$/, name);
      ok(!state.includes(value), `${name} is in the state as plaintext`);
      ok(!stdout.includes(value), `${name} is in the engine's output`);
    }
  });

  it("rotates only the gossip key when its generation changes", async () => {
    await stack.setConfig("consul:gossip.generation", { value: "2" }, true);
    const { outputs: rotated } = await stack.up();
    const changed = secretOutputs.filter(
      (name) => JSON.stringify(rotated[name]?.value) !== JSON.stringify(outputs[name]?.value),
    );
    deepEqual(changed, ["gossipKey", "gossipKeys"]);
    settings = readFileSync(project.stackFile, "utf8");
  });

  const commands = listDocumentedPulumiCommands();
  const policyCommands = commands.filter((command) => command.includes("--policy-pack"));
  const plainCommands = commands.filter((command) => !policyCommands.includes(command));

  it("runs the documented previews with the policy pack", function () {
    requireLanguageHost(this, "nodejs");

    ok(policyCommands.length > 0);
    for (const command of policyCommands) pulumi(command.replace(/ -s \S+/, " -s local"));
  });

  for (const [prefix, ...options] of pulumiCommandGroups) {
    it(`runs the documented \`${prefix}\` commands`, async () => {
      const urn = (await listResources()).find(({ type }) => type.startsWith("random:"))?.urn ?? "";
      const concreteCommands = plainCommands
        // Prose also names the command without its arguments.
        .filter((command) => command.startsWith(prefix) && command !== "pulumi config set")
        .map((command) => command.replace(/ -s \S+/, "").replace("<urn>", urn));

      ok(concreteCommands.length > 0, `the manual has no \`${prefix}\` command`);
      for (const concrete of new Set(concreteCommands)) {
        const inputFile = / <([\w.-]+)$/.exec(concrete)?.[1];
        if (inputFile !== undefined) writeFileSync(join(project.workDir, inputFile), "any content");

        if (prefix === "pulumi stack init") pulumi(concrete.replace(/\S+$/, "another-$&"));
        else pulumi(withOptions(concrete, "--stack", "local", ...options), randomBytes(32).toString("base64"));
      }
    });
  }

  it("rejects an invalid setting before changing anything", async () => {
    writeFileSync(project.stackFile, settings);
    await stack.setConfig("consul:raftMultiplier", { value: "11" });
    const failure = await stack.up().then(
      () => "",
      (error: unknown) => (error as Error).message,
    );
    match(failure, /consul:raftMultiplier/);

    await stack.removeConfig("consul:raftMultiplier");
    const { resourceChanges } = (await stack.up()).summary;
    deepEqual(Object.keys(resourceChanges ?? {}), ["same"]);
  });

  it("leaves nothing behind when it is destroyed", async () => {
    await stack.destroy();
    deepEqual(await listResources(), []);
  });
});
