import { equal, match, notEqual } from "assert/strict";
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { parse, stringify } from "yaml";
import { programDir } from "../../cli/project/paths";
import { pinnedVersion } from "../../lib/consul/releases";
import { findPlugin, needPrograms, Project } from "../support/engine/project";

// The stacks prod-servers and prod-agents by the real engine, with one backend and one passphrase or two.

describe("a stack of servers and one of agents, by the real engine", function () {
  this.timeout(900_000); // some fifteen commands of the CLI
  let project: Project;
  const earlier = "1.22.6";
  const command = (what: string, stack: string) => `pulumi ${what} -s ${stack} --non-interactive`;
  const up = (stack: string) => command("up --yes --skip-preview", stack);

  before(async function () {
    needPrograms(this, "pulumi");
    project = new Project("prod-servers");
    project.playServers();
    project.edit((config) => Object.assign(config, { "consul:gate": { waitMinutes: 1 }, "consul:version": earlier }));
    const agents = join(project.workDir, "Pulumi.prod-agents.yaml");
    const file = parse(readFileSync(agents, "utf8")) as { config: Record<string, unknown> };
    Object.assign(file.config, { "consul:cluster": { context: "played" }, "consul:version": earlier });
    // Logins need a Secret that a real cluster fills in.
    delete file.config["consul:logins"];
    writeFileSync(agents, stringify(file));
    await project.done("pulumi stack init prod-servers");
    await project.done(up("prod-servers"));
  });

  after(() => (project as Project | undefined)?.remove());

  it("says that the servers' secrets need one passphrase for both stacks", async () => {
    const own = "PULUMI_CONFIG_PASSPHRASE='of the agents alone'; export PULUMI_CONFIG_PASSPHRASE;";
    await project.done(`${own} pulumi stack init prod-agents`);
    const { status, text } = await project.run(`${own} ${command("preview", "prod-agents")}`);
    notEqual(status, 0);
    match(text, /of stack organization\/consul\/prod-servers cannot be decrypted here: both stacks need the same pass/);
    await project.done(`${own} pulumi stack rm prod-agents --yes --preserve-config`);
  });

  it("previews a later version in both, and gives it to the servers first", async () => {
    await project.done("sed -i /^encryptionsalt/d Pulumi.prod-agents.yaml");
    await project.done("pulumi stack init prod-agents");
    await project.done(up("prod-agents"));
    for (const stack of ["prod-servers", "prod-agents"]) {
      await project.done(`pulumi config set -s ${stack} consul:version ${pinnedVersion}`);
    }
    const first = `consul:version is ${pinnedVersion}, but the servers of organization/consul/prod-servers run ${earlier}: update that stack first`;
    const previews = [
      await project.done(command("preview", "prod-servers")),
      await project.done(command("preview", "prod-agents")),
    ];
    equal(previews.map((text) => text.includes(`warning: ${first}`)).join(), "false,true");
    const early = await project.run(up("prod-agents"));
    notEqual(early.status, 0);
    match(early.text, new RegExp(`error: ${first}`));
    await project.done(up("prod-servers"));
    await project.done(up("prod-agents"));
    equal((await project.done("pulumi stack output consulVersion -s prod-agents")).trim(), pinnedVersion);
  });

  it("gives an application's stack in YAML its environment and its token", async function () {
    if ((await project.run("command -v pulumi-language-yaml")).status !== 0) {
      console.log("      skipped: pulumi-language-yaml is not on PATH: install it");
      this.skip();
    }
    // The real provider knows what a Deployment is; it writes manifests here, and asks no cluster.
    const kubernetes = dirname(findPlugin(this, "kubernetes"));
    const [app, manifests] = ["app", "manifests"].map((name) => join(project.workDir, name)) as [string, string];
    cpSync(join(programDir, "examples/stack-yaml"), app, { recursive: true });
    mkdirSync(manifests);
    const config = {
      consulStack: "organization/consul/prod-agents",
      image: "example.com/orders:1",
      "kubernetes:renderYamlToDirectory": manifests,
    };
    await project.done(`pulumi -C '${app}' stack init prod`);
    for (const [key, value] of Object.entries(config)) {
      await project.done(`pulumi -C '${app}' config set -s prod ${key} '${value}'`);
    }
    await project.done(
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
  });
});
