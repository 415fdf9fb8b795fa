import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { readFileSync, rmSync, writeFileSync } from "fs";
import { join } from "path";
import { parseDocument } from "yaml";
import { parseState } from "../../components/pulumi/decrypted-state";
import { getName } from "../../lib/state/cluster-state";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { fakeAgentKubectl } from "../support/fakes/kubectl";
import { reservePrefix } from "../support/local/addresses";
import { withDevAgent } from "../support/local/dev-agent";
import { CliResult, RunningCli, startCli } from "../support/local/local-project";
import { readStoredOutput } from "../support/engine/credentials";

const prefix = reservePrefix();

// The real engine and Automation API, with fake instances.

/** The passwords, private keys and service account tokens in a stack's state. */
async function readGenerated(project: Project, stack: string): Promise<{ name: string; value: string }[]> {
  const state = parseState(await project.expectSuccess(`pulumi stack export -s ${stack} --show-secrets 2>/dev/null`));

  return state.flatMap((resource) => {
    const { result, privateKeyPem, type, data } = resource.outputs ?? {};
    const generated = resource.type.endsWith(":RandomPassword") ? result : privateKeyPem;
    const value = type === "kubernetes.io/service-account-token" ? data : generated;
    return value === undefined ? [] : { name: getName(resource), value: JSON.stringify(value) };
  });
}

describe("rotate, with separate stacks for servers and agents", function () {
  this.timeout(1_200_000);
  let project: Project;
  const defer = useCleanups();

  const start = (...args: string[]): RunningCli => startCli(project, "rotate", ...args);
  const readOutput = (name: string, stack: string): Promise<string> =>
    readStoredOutput((args) => project.expectSuccess(`pulumi ${args}`), name, stack);

  async function rotate(...args: string[]): Promise<CliResult> {
    const result = await start(...args).result;
    equal(result.status, 0, result.stdout + result.stderr);
    return result;
  }

  function editStackFile(stack: string, changes: Readonly<Record<string, unknown>>): void {
    const file = join(project.workDir, `Pulumi.${stack}.yaml`);
    const document = parseDocument(readFileSync(file, "utf8"));
    for (const [key, value] of Object.entries(changes)) {
      if (value === undefined) document.deleteIn(["config", key]);
      else document.setIn(["config", key], value);
    }
    writeFileSync(file, document.toString());
  }

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod-servers");
    defer(() => project.remove());
    project.useFakeServers();
    project.useFakeServersInRotate();

    editStackFile("prod-servers", { "consul:backups": undefined });
    editStackFile("prod-agents", {
      "consul:cluster": { context: "fake" },
      "consul:apps": [{ name: "billing" }],
      "consul:monitoring": undefined,
    });
    for (const stack of ["prod-servers", "prod-agents"]) {
      await project.expectSuccess(`${formatStackInit(stack)} && pulumi up --yes --skip-preview --non-interactive`);
    }
  });

  it("resumes after it is killed while Pulumi holds the lock, and updates both stacks", async () => {
    const [before, oldToken] = [readFileSync(project.stackFile, "utf8"), await readOutput("agentToken", "prod-agents")];

    const killed = start("agent-token", "--yes");
    await killed.waitForOutput(/prod-servers: .*consul-1: /);
    process.kill(-(killed.child.pid ?? NaN), "SIGKILL");
    await killed.result;
    await project.expectSuccess(`find '${project.backend}' -name '*.attrs' -empty -delete`);

    // The command opens the agents' stack last, so only another selection shows whether it changes that.
    await project.expectSuccess("pulumi stack select prod-servers");
    const { stdout } = await rotate("agent-token", "--yes", "--stack", "prod-agents");
    const selected = (await project.expectSuccess("pulumi stack --show-name")).trim();
    await project.expectSuccess("pulumi stack select prod-agents");

    match(stdout, /^Resume the rotation of the agent token of prod-servers, to generation 2/);
    const newToken = await readOutput("agentToken", "prod-agents");
    ok(newToken !== oldToken && newToken === (await readOutput("agentToken", "prod-servers")));
    const parts = readFileSync(project.stackFile, "utf8").split("  consul:tokens: { agentGeneration: 2 }\n");
    deepEqual([parts.length, parts.join("")], [2, before]);

    equal(selected, "prod-servers");
    await project.expectSuccess("pulumi preview -s prod-servers --expect-no-changes --non-interactive");
  });

  it("rejects a stack file from before that rotation, whichever stack and credential are named", async () => {
    const rotated = readFileSync(project.stackFile, "utf8");
    editStackFile("prod-servers", { "consul:tokens": undefined });

    const { status, stderr } = await start("gossip", "--yes", "--stack", "prod-agents").result;
    writeFileSync(project.stackFile, rotated);

    equal(status, 2);
    match(stderr, /Pulumi.prod-servers.yaml is older than the deployment.* set tokens.agentGeneration to 2/);
  });

  it("pauses until an application outside Kubernetes has its new token", async () => {
    const first = await rotate("app-token", "billing", "--yes", "--stack", "prod-servers");

    // The selected stack is that of the agents, which takes the lock through one of their pods.
    const second = await withDevAgent(await resolveTestedConsul(), `${prefix}.1`, ({ address }) => {
      fakeAgentKubectl(project.pathDir, address);
      return rotate("app-token", "billing", "--yes", "--json");
    }).finally(() => rmSync(join(project.pathDir, "kubectl"), { force: true }));

    match(first.stdout, /Both tokens are valid now\. Give billing its new token from .* --stack prod-agents/);
    const { steps } = JSON.parse(second.stdout) as { steps: { actions: string[] }[] };
    deepEqual(steps.at(-1)?.actions, [
      "Pulumi.prod-agents.yaml: set apps[billing].revokedGeneration to 1",
      "deploy prod-agents",
    ]);
  });

  it("replaces every credential of both stacks with `all`, and finishes once an application has its token", async () => {
    const readSecrets = () =>
      Promise.all(["prod-servers", "prod-agents"].map((stack) => readGenerated(project, stack)));
    const before = (await readSecrets()).flat();

    const first = await start("all", "--yes").result;
    const second = await rotate("all", "--yes");

    equal(first.status, 1);
    match(first.stdout, /Give billing its new token[^]*The rotation is not finished/);
    match(second.stdout, /^Resume the rotation of all credentials of prod-servers\n {2}1\. Issue a new token\n/);
    const values = (await readSecrets()).flat().map(({ value }) => value);
    const kept = before.filter(({ value }) => values.includes(value)).map(({ name }) => name);
    // The state keeps an old management token, in order to revoke it again.
    deepEqual(kept, ["consul-trust-management-token"]);
    doesNotMatch(readFileSync(project.stackFile, "utf8"), /rotateAll/);
  });

  it("makes one edit with --step, and the next only after both stacks have deployed it", async () => {
    const first = await rotate("ca", "--step");
    await project.expectSuccess(project.up);
    const second = await start("ca", "--step").result;

    match(first.stdout, /set certificates.caAlsoTrusted to \[3\][^]*Deploy prod-servers, then prod-agents\./);
    equal(second.status, 2);
    match(second.stderr, /prod-agents has changes that are not deployed/);
  });

  it("does not start `all` during that rotation", async () => {
    const { status, stderr } = await start("all", "--yes").result;

    equal(status, 2);
    match(stderr, /another rotation is under way\. Finish it with `.*rotate .*ca --stack prod-servers`/);
  });

  it("reports the diagnostics of a failed update", async () => {
    editStackFile("prod-servers", { "consul:version": "1.15.0" });

    const { status, stderr } = await start("ca", "--yes").result;

    equal(status, 1);
    match(stderr, /rotate: `pulumi up -s \S*prod-servers` failed: [^]*cannot downgrade Consul[^]*again to resume/);
  });
});
