import { equal, match, ok } from "assert/strict";
import { execFileSync, spawnSync } from "child_process";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { join, relative, sep } from "path";
import { parse, stringify } from "yaml";
import { programDir } from "../../cli/project/paths";
import { clusterArgs } from "../support/cluster-args";
import { GitServer } from "../support/engine/git-server";
import { needed, needPrograms, Project } from "../support/engine/project";
import { changeRegion, readRegion } from "../support/engine/region";

// ConsulCluster in a Python program and in a YAML program, by the real engine, which fetches this repository as a plugin. The
// cloud is played.

/** A program that has the settings of a committed stack as its arguments. */
const program = (args: object) => `import json
import pulumi
import pulumi_consul_alicloud as consul

cluster = consul.ConsulCluster("consul", **json.loads(${JSON.stringify(JSON.stringify(args))}))
pulumi.export("retryJoin", cluster.retry_join)
pulumi.export("managementToken", cluster.management_token)
`;

/** Keys of the component's own arguments as Python has them; those of blocks stay as they are. */
const inPython = (args: object) =>
  Object.fromEntries(
    Object.entries(args).map(([key, value]) => [key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), value]),
  );

describe("a cluster in a program of another language, by the real engine", function () {
  this.timeout(900_000);
  let project: Project;
  let forge: GitServer;
  let region: string;
  let args: object;

  before(async function () {
    needPrograms(this, "pulumi");
    if (spawnSync("sh", ["-c", "command -v python3 && command -v pulumi-language-python"]).status !== 0) {
      console.log("    skipped: python3 or pulumi-language-python is not on PATH: install both");
      this.skip();
    }
    if (process.getuid?.() !== 0) {
      console.log("    skipped: the tests' forge needs port 443, and thus root: sudo npm run test:engine");
      this.skip();
    }
    project = new Project("prod-servers");
    region = project.playServers();
    const { config } = parse(readFileSync(project.stackFile, "utf8")) as { config: Record<string, unknown> };
    args = clusterArgs("prod-servers", project.workDir);
    writeFileSync(project.stackFile, stringify({ config: { "alicloud:region": config["alicloud:region"] } }));

    const clone = join(project.workDir, "../clone");
    const top = (path: string) => relative(programDir, path).split(sep)[0] ?? "";
    const more = ["Pulumi.yaml", "package-lock.json", "plugin"];
    cpSync(programDir, clone, {
      recursive: true,
      filter: (path) => path === programDir || needed.test(top(path)) || more.includes(top(path)),
    });
    const provider = join(clone, "plugin/provider.ts");
    const played = `const [cloud, pods] = require(${JSON.stringify(join(__dirname, "../support/engine/region"))}).played();`;
    const code = readFileSync(provider, "utf8");
    const changed = code
      .replace("inputs as never, options)", "inputs as never, options, { cloud, pods })")
      .replace("void main(", `${played}\nvoid main(`);
    equal(changed.length - code.length, played.length + 18);
    writeFileSync(provider, changed);
    const git = (...args: string[]) => execFileSync("git", ["-C", clone, ...args]);
    git("init", "--quiet");
    git("add", "--all");
    git("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--quiet", "--message", "played");
    const directory = join(project.workDir, "../forge");
    mkdirSync(directory);
    // Pulumi 3.260 adds no package from a URL with a port.
    forge = await GitServer.start(directory, "v9.9.9", clone, 443);

    rmSync(join(project.workDir, "node_modules"));
    writeFileSync(
      join(project.workDir, "Pulumi.yaml"),
      "name: mine\nruntime:\n  name: python\n  options: { toolchain: pip, virtualenv: venv }\n",
    );
    writeFileSync(join(project.workDir, "requirements.txt"), "pulumi==3.248.0\n");
    writeFileSync(join(project.workDir, "__main__.py"), "");
    await project.done("pulumi stack init prod-servers");
    await project.done("pulumi install");
    await addPackage();
  });

  const addPackage = () =>
    project.done(`SSL_CERT_FILE='${forge.caFile}' pulumi package add '${forge.url}/plugin@9.9.9'`);

  after(() => {
    (forge as GitServer | undefined)?.stop();
    (project as Project | undefined)?.remove();
  });

  const write = (change: object = {}) =>
    writeFileSync(join(project.workDir, "__main__.py"), program(inPython({ ...args, ...change })));

  it("comes up, and then has nothing to do", async () => {
    write();
    await project.done(project.up);
    equal(Object.keys(readRegion(region).machines).length, 3);
    await project.done(`${project.up} --expect-no-changes`);
    match(await project.done("pulumi stack output -s prod-servers"), /managementToken\s+\[secret\]/);
  });

  it("is the same cluster in a YAML program", async function () {
    if (spawnSync("sh", ["-c", "command -v pulumi-language-yaml"]).status !== 0) {
      console.log("      skipped: pulumi-language-yaml, 1.36 or later, is not on PATH: install it");
      this.skip();
    }
    const file = join(project.workDir, "Pulumi.yaml");
    const inPython = readFileSync(file);
    const resources = { consul: { type: "consul-alicloud:index:ConsulCluster", properties: args } };
    const outputs = { retryJoin: "${consul.retryJoin}", managementToken: "${consul.managementToken}" };
    writeFileSync(file, stringify({ name: "mine", runtime: "yaml", resources, outputs }));
    await addPackage();
    await project.done(`${project.up} --expect-no-changes`);
    writeFileSync(file, inPython);
  });

  it("asks the gate, which refuses while a server is stopped", async () => {
    const [id = ""] = Object.keys(readRegion(region).machines);
    changeRegion(region, ({ machines }) => void Object.assign(machines[id] ?? {}, { status: "Stopped" }));
    write({ logLevel: "debug", gate: { waitMinutes: 1 } });
    const { status, text } = await project.run(project.up);
    ok(status !== 0);
    match(text, new RegExp(`aliyun ecs StartInstance --InstanceId ${id}`));
  });
});
