import { equal, match } from "assert/strict";
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { parse, stringify } from "yaml";
import { programDir } from "../../cli/project/paths";
import { recommendedVersion } from "../../lib/consul/versions/releases";
import { useCleanups } from "../support/runner/cleanup";
import { Project, requireLanguageHost, requirePulumi } from "../support/engine/project";
import { findToolOrSkip } from "../support/runner/tools";

// prod-servers and prod-agents share a backend, with the same passphrase or different ones.

describe("separate stacks for servers and agents", function () {
  this.timeout("15m");
  let project: Project;
  const defer = useCleanups();
  const oldVersion = "1.22.6";
  const command = (subcommand: string, stack: string) => `pulumi ${subcommand} -s ${stack} --non-interactive`;
  const up = (stack: string) => command("up --yes --skip-preview", stack);

  const countRules = (text: string): number => new Set(text.match(/consul-nodes-gossip-\w+-[\d.]+/g)).size;
  const countStoredRules = async () => countRules(await project.expectSuccess(command("stack export", "prod-agents")));

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod-servers");
    defer(() => project.remove());
    project.useFakeServers();
    project.editConfig((config) =>
      Object.assign(config, { "consul:gate": { waitMinutes: 1 }, "consul:version": oldVersion }),
    );
    const agents = join(project.workDir, "Pulumi.prod-agents.yaml");
    const file = parse(readFileSync(agents, "utf8")) as { config: Record<string, unknown> };
    Object.assign(file.config, { "consul:cluster": { context: "fake" }, "consul:version": oldVersion });
    // examples/stack-yaml reads its output field.
    file.config["consul:agents"] = {
      cache: { enabled: false },
      controller: { enabled: true },
      nodeSecurityGroupId: "sg-1",
    };
    // Logins need a Secret that a real cluster fills in.
    delete file.config["consul:logins"];
    writeFileSync(agents, stringify(file));
    await project.expectSuccess("pulumi stack init prod-servers");
    await project.expectSuccess(up("prod-servers"));
  });

  it("reports that both stacks need the same passphrase", async () => {
    const setOtherPassphrase = "PULUMI_CONFIG_PASSPHRASE='of the agents alone'; export PULUMI_CONFIG_PASSPHRASE;";
    await project.expectSuccess(`${setOtherPassphrase} pulumi stack init prod-agents`);

    const text = await project.expectFailure(`${setOtherPassphrase} ${command("preview", "prod-agents")}`);

    match(text, /prod-servers exports no secrets, and its state cannot be read\. Both stacks need the same passphrase/);
    await project.expectSuccess(`${setOtherPassphrase} pulumi stack rm prod-agents --yes --preserve-config`);
  });

  it("has the agents' security group rules in the first preview, and in the state after the update", async () => {
    await project.expectSuccess("sed -i /^encryptionsalt/d Pulumi.prod-agents.yaml && pulumi stack init prod-agents");
    equal(countRules(await project.expectSuccess(command("preview", "prod-agents"))), 6);

    await project.expectSuccess(up("prod-agents"));
    equal(await countStoredRules(), 6);
    await project.expectSuccess(command("preview --expect-no-changes", "prod-agents"));
  });

  it("keeps those rules in an update that cannot read the server stack", async () => {
    const setServersStack = (name: string) =>
      project.expectSuccess(`pulumi config set -s prod-agents consul:serversStack organization/consul/${name}`);

    await setServersStack("missing");
    await project.expectFailure(up("prod-agents")).finally(() => setServersStack("prod-servers"));

    equal(await countStoredRules(), 6);
  });

  it("previews a Consul upgrade of the agents, but upgrades the servers first", async () => {
    for (const stack of ["prod-servers", "prod-agents"]) {
      await project.expectSuccess(`pulumi config set -s ${stack} consul:version ${recommendedVersion}`);
    }
    const message = `consul:version is ${recommendedVersion}, but the servers of organization/consul/prod-servers run ${oldVersion}: update that stack first`;

    match(await project.expectSuccess(command("preview", "prod-agents")), new RegExp(`warning: ${message}`));
    match(await project.expectFailure(up("prod-agents")), new RegExp(`error: ${message}`));

    await project.expectSuccess(up("prod-servers"));
    await project.expectSuccess(up("prod-agents"));
    equal((await project.expectSuccess("pulumi stack output consulVersion -s prod-agents")).trim(), recommendedVersion);
  });

  it("passes environment variables and a token to a YAML application stack", async function () {
    requireLanguageHost(this, "yaml");

    // The real provider is needed for the Deployment schema. It only renders manifests, and contacts no cluster.
    const kubernetes = dirname(await findToolOrSkip(this, "pulumi-resource-kubernetes"));
    const [app, manifests] = ["app", "manifests"].map((name) => join(project.workDir, name)) as [string, string];
    cpSync(join(programDir, "examples/stack-yaml"), app, { recursive: true });
    mkdirSync(manifests);
    const config = {
      consulStack: "organization/consul/prod-agents",
      image: "example.com/orders:1",
      "kubernetes:renderYamlToDirectory": manifests,
    };
    await project.expectSuccess(`pulumi -C '${app}' stack init prod`);
    for (const [key, value] of Object.entries(config)) {
      await project.expectSuccess(`pulumi -C '${app}' config set -s prod ${key} '${value}'`);
    }
    await project.expectSuccess(
      `PATH='${kubernetes}':$PATH pulumi -C '${app}' up -s prod --yes --skip-preview --non-interactive`,
    );

    const files = readdirSync(manifests, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.includes("deploy"),
    );
    equal(files.length, 1);
    const manifest = readFileSync(join(manifests, files[0] ?? ""), "utf8");
    match(
      manifest,
      /name: CONSUL_HTTP_TOKEN\n\s+valueFrom:\n\s+secretKeyRef:\n\s+key: token\n\s+name: orders-consul-token/,
    );
    match(manifest, /consul-token: [0-9a-f-]{36}/);
    match(manifest, /conditionType: consul-alicloud\/registered/);
  });
});
