// consul:exportSecrets is removed from stacks that were deployed with it. application-state.test.ts covers the default.

import { deepEqual, doesNotMatch, equal, match, notEqual, ok } from "assert/strict";
import { getStackOutputs } from "../../cli/deployment/state";
import { parseState, unknownValue } from "../../components/pulumi/decrypted-state";
import { secretOutputs } from "../../stacks/outputs";
import { forgetKubernetesObjects } from "../support/engine/alicloud/resources";
import { Project, requirePulumi } from "../support/engine/project";
import { readRegion, setInstanceStatus } from "../support/engine/region";
import { previewOperations } from "../support/engine/steps";
import { formatStackInit } from "../support/engine/vault";
import { readClusterArgs } from "../support/program/cluster-args";
import { applyChange, Change } from "../support/program/setting-changes";
import { useCleanups } from "../support/runner/cleanup";

const [servers, agents] = ["prod-servers", "prod-agents"];
const unattended = "--yes --skip-preview --non-interactive";

describe("consul:exportSecrets on a deployed pair of stacks", function () {
  this.timeout("20m").bail(true);
  const defer = useCleanups();
  let project: Project;
  let original: Record<string, unknown>;

  const change = (settings: Change, stack = servers) =>
    project.editConfig((config) => applyChange(config, settings), stack);
  const up = (stack = servers, flags = "") => project.expectSuccess(`pulumi up -s ${stack} ${unattended} ${flags}`);

  async function readExported(): Promise<Record<string, unknown>> {
    const json = await project.expectSuccess(`pulumi stack output -s ${servers} --json --show-secrets 2>/dev/null`);
    return JSON.parse(json) as Record<string, unknown>;
  }

  /** What the commands see. */
  async function readSecrets(stack = servers): Promise<Record<string, unknown>> {
    const json = await project.expectSuccess(`pulumi stack export -s ${stack} --show-secrets 2>/dev/null`);
    return pickSecrets(getStackOutputs(parseState(json)));
  }

  function pickSecrets(outputs: Readonly<Record<string, unknown>>): Record<string, unknown> {
    return Object.fromEntries(secretOutputs.flatMap((name) => (name in outputs ? [[name, outputs[name]]] : [])));
  }

  before(async function () {
    await requirePulumi(this);
    project = new Project(servers);
    defer(() => project.remove());
    project.useFakeServers();

    change({ "gate.waitMinutes": 1, backups: undefined, machines: {}, exportSecrets: true });
    change({ cluster: { context: "fake" }, logins: undefined, monitoring: undefined, exportSecrets: true }, agents);
    for (const stack of [servers, agents]) {
      await project.expectSuccess(formatStackInit(stack));
      await up(stack);
    }
    await project.expectSuccess(`pulumi stack select ${servers}`);
    original = await readExported();
    deepEqual(Object.keys(pickSecrets(original)), secretOutputs);
  });

  it("adds one resource, and takes effect only in an update", async () => {
    change({ exportSecrets: undefined });

    deepEqual(await previewOperations(project), { "consul-outputs": ["create"] });
    await project.expectSuccess(`pulumi refresh --run-program ${unattended}`);
    deepEqual(await readExported(), original);
  });

  it("removes the secret outputs, and keeps their values encrypted in the state", async () => {
    await project.expectSuccess("pulumi preview --save-plan plan.json");
    await project.expectSuccess("pulumi up --plan plan.json --yes --non-interactive");

    const exported = await readExported();
    deepEqual({ ...exported, ...pickSecrets(original), readme: "" }, { ...original, readme: "" });
    deepEqual(pickSecrets(exported), {});
    deepEqual(await readSecrets(), pickSecrets(original));

    const encrypted = await project.expectSuccess("pulumi stack export");
    for (const name of ["gossipKey", "agentToken", "managementToken"]) {
      ok(!encrypted.includes(String(original[name])), name);
    }
  });

  it("changes nothing in the agent stack", async () => {
    await project.expectSuccess(`pulumi preview -s ${agents} --expect-no-changes`);
  });

  it("keeps the secrets in a refresh and in a targeted update", async () => {
    await project.expectSuccess(`pulumi refresh --run-program ${unattended}`);
    await up(servers, "--target '**::consul-owned-objects'");

    deepEqual(pickSecrets(await readExported()), {});
    deepEqual(await readSecrets(), pickSecrets(original));
  });

  it("keeps the deployed secrets until an update has rolled out the new ones", async () => {
    const ids = Object.keys(readRegion(project.regionFile).instances).slice(1);
    change({ tokens: { managementGeneration: 2, keepOldManagementToken: true } });

    for (const id of ids) setInstanceStatus(project.regionFile, id, "Stopped");
    await project.expectFailure(project.up);
    match(await project.expectSuccess("pulumi stack export"), /management-token-v2/);
    deepEqual(await readSecrets(), pickSecrets(original));

    for (const id of ids) setInstanceStatus(project.regionFile, id, "Running");
    await up();
    notEqual((await readSecrets()).managementToken, original.managementToken);
  });

  it("passes on no secret that a targeted update has blanked, until the next full update", async () => {
    change({ "tokens.agentGeneration": 2 });
    await up(servers, "--target '**::consul-owned-objects'");

    equal((await readExported()).consulVersion, unknownValue);
    const upAgents = `pulumi up -s ${agents} ${unattended}`;
    const text = await project.expectFailure(upAgents);
    match(text, /has no output "consulVersion"|its last update was incomplete/);
    doesNotMatch(text, /passphrase/);

    // If that update had failed at its end, the stack would have kept its earlier outputs.
    const stack = '(.deployment.resources[] | select(.type == "pulumi:pulumi:Stack"))';
    const edit = `${stack}.outputs.consulVersion = ${JSON.stringify(original.consulVersion)}`;
    await project.expectSuccess(`pulumi stack export | jq '${edit}' | pulumi stack import`);
    match(await project.expectFailure(upAgents), /its last update was incomplete/);

    await up();
    notEqual((await readExported()).consulVersion, unknownValue);
  });

  it("lets an agent stack use a ConsulCluster of another project that exports only its plain outputs", async () => {
    const other = new Project(servers, { PULUMI_BACKEND_URL: `file://${project.backend}` });
    defer(() => other.remove());
    const args = { ...readClusterArgs(servers), backups: undefined };
    other.writeProgram(`const consul = new ConsulCluster("main", ${JSON.stringify(args)}, {}, transports);
      export const { outputsVersion, datacenter, consulVersion, retryJoin, serverNames, serverUrls } = consul;
      export const { caCertificate, expiry } = consul;`);
    await other.expectSuccess(`sed -i 's/^name: .*/name: platform/' Pulumi.yaml && ${formatStackInit(servers)}`);
    await other.expectSuccess(other.up);

    await project.expectSuccess(`cp Pulumi.${agents}.yaml Pulumi.second.yaml && ${formatStackInit("second")}`);
    change({ serversStack: `organization/platform/${servers}` }, "second");
    forgetKubernetesObjects(project.regionFile);
    await up("second");

    const token = (await project.expectSuccess("pulumi stack output managementToken --show-secrets")).trim();
    const state = parseState(await other.expectSuccess("pulumi stack export --show-secrets 2>/dev/null"));
    equal(token, state.find(({ type }) => type === "consul:index:ConsulCluster")?.outputs?.managementToken);
  });
});
