import { deepEqual, equal, match, ok, rejects, throws } from "assert/strict";
import { execFile, spawnSync } from "child_process";
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "fs";
import { createRequire } from "module";
import { delimiter, join, resolve } from "path";
import ts from "typescript";
import { promisify } from "util";
import { Preview } from "../../cli/commands/preview/format";
import { FixtureProviders, prodOutputs } from "../../cli/offline/fixtures";
import { listNpmOptions } from "../../cli/project/packages";
import { programDir } from "../../cli/project/paths";
import { stackConfig } from "../../cli/project/stack-file";
import { findConsul, getReleaseSettings } from "../../cli/tools/consul-binary";
import { runProcess } from "../../hack/bench/program-process";
import { findEnglishSource } from "../../hack/site/translated-pages";
import { buildControllerFiles } from "../../lib/controller/files";
import { storedOutputsType } from "../../lib/state/resource-names";
import { createAccount } from "../support/alicloud/account";
import { startFakeAlicloud } from "../support/alicloud/server";
import { readClusterArgs } from "../support/program/cluster-args";
import { runCommittedStack } from "../support/program/committed-run";
import { findDeadLinks } from "../support/docs/links";
import { Project, requirePulumi } from "../support/engine/project";
import { fakePulumi } from "../support/fakes/pulumi";
import { copyTrackedFiles } from "../support/project/package";
import { collectHints } from "../support/cli/hints";
import { useTempDir } from "../support/runner/temp-dir";
import { describeGeneratedJobs } from "./package/generated-jobs";

// Tests the npm package as users install it: from a tarball and from a git URL. It gets the newest peers from the
// registry.

/** Returns VPC and vSwitch IDs in Alibaba Cloud's format. */
class CloudProviders extends FixtureProviders {
  override resource(args: Parameters<FixtureProviders["resource"]>[0]) {
    const [, kind] = /^alicloud:vpc\/(network|switch):/.exec(args.type) ?? [];
    const { id, state } = super.resource(args);
    return {
      id: kind === undefined ? id : `${kind === "network" ? "vpc" : "vsw"}-${args.name.replace(/\W/g, "")}`,
      state,
    };
  }
}

describe("the package", function () {
  this.timeout("30m");
  const directory = useTempDir();
  let project: string;
  let tarball: string;

  const run = async (cwd: string, command: string, ...args: readonly string[]) =>
    (await promisify(execFile)(command, args, { cwd, maxBuffer: 1 << 26 })).stdout;

  before(async () => {
    project = join(directory, "project");
    mkdirSync(project);
    await run(programDir, "npm", "pack", "--pack-destination", directory);
    tarball = join(directory, readdirSync(directory).find((name) => name.endsWith(".tgz")) ?? "");
    writeFileSync(join(project, "package.json"), JSON.stringify({ name: "mine", private: true }));
    await run(project, "npm", "install", "--ignore-scripts", "--no-audit", tarball);
  });

  function runCli(cwd: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
    const cli = join(project, "node_modules/.bin/consul-alicloud");
    return spawnSync(cli, args, { cwd, encoding: "utf8", env: { ...process.env, ...env } });
  }

  it("is installed with the newest release of every peer", () => {
    const { peerDependencies } = require("../../package.json") as { peerDependencies: Record<string, string> };
    const outdated = spawnSync("npm", ["outdated", "--all", "--json", ...Object.keys(peerDependencies)], {
      cwd: project,
      encoding: "utf8",
    });
    const entries = Object.values(JSON.parse(outdated.stdout) as Record<string, { current: string; wanted: string }>);

    deepEqual(
      entries.flat().filter(({ current, wanted }) => current !== wanted),
      [],
    );
  });

  it("can be imported by an ES module", async () => {
    const script = `import { ConsulCluster } from "consul-alicloud";
import { appAccess, consulOutputs } from "consul-alicloud/outputs";
console.log([ConsulCluster, appAccess, consulOutputs].map(({ name }) => name).join());`;

    const output = await run(project, "node", "--input-type=module", "--eval", script);
    equal(output.trim(), "ConsulCluster,appAccess,consulOutputs");
  });

  it("exports the paths that the manual, the pipelines and users' Pulumi state refer to, and no internals", () => {
    const { resolve: resolveInProject } = createRequire(join(project, "index.js"));
    const commands = ["dist/cli/pipeline-inputs", "dist/cli/ack-credentials"];

    for (const path of ["package.json", "docs/setup-pipelines.sh", "dist/index", "dist/policy", ...commands]) {
      ok(resolveInProject(`consul-alicloud/${path}`).includes(path));
    }
    throws(() => resolveInProject("consul-alicloud/dist/settings"), { code: "ERR_PACKAGE_PATH_NOT_EXPORTED" });
  });

  it("builds the reader with `npm pack ./reader` in a fresh clone", async () => {
    const clone = join(directory, "clone");
    copyTrackedFiles(clone);

    const name = (await run(clone, "npm", "pack", "--silent", "./reader")).trim();

    match(await run(clone, "tar", "-tzf", name), /^package\/dist\/stacks\/outputs\.js$/m);
  });

  it("gives the controller the same files as a clone does", async () => {
    const config = { agentPods: { namespace: "consul" }, agentPort: 8500, namespaces: [] };
    const files = `require("./node_modules/consul-alicloud/dist/lib/controller/files").buildControllerFiles`;
    const script = `console.log(JSON.stringify(${files}(${JSON.stringify(config)})))`;

    deepEqual(JSON.parse(await run(project, "node", "--eval", script)), buildControllerFiles(config));
  });

  it("contains compiled code and run-time assets, but no sources or development tools", () => {
    const files = readdirSync(join(project, "node_modules/consul-alicloud"), { recursive: true }).map(String);
    // The program compiles the controller when it writes its ConfigMap.
    const isSource = (name: string) =>
      /(?<!\.d)\.ts$/.test(name) &&
      !/^(examples\/|dist\/lib\/(controller\/runtime\/|consul\/service-patterns))/.test(name);
    const isDevelopmentTool = (name: string) =>
      /^(dist\/)?(hack|test)\b/.test(name) && !["hack", "hack/bench", "hack/bench/results.md"].includes(name);

    deepEqual(
      files.filter((name) => isSource(name) || isDevelopmentTool(name)),
      [],
    );
    for (const asset of [
      "dist/lib/host/shared/acl.sh",
      "dist/monitoring/rules.yaml",
      "dist/Pulumi.local.yaml",
      "dist/cli/tools/consul/go.sum",
      "dist/cli/tools/crane/go.sum",
      "settings/stack-file.schema.json",
      "docs/ram-policy.json",
      "docs/ram-policy-read-only.json",
      "docs/ram-policy-verify.json",
      "docs/trust-policy-github.json",
    ]) {
      ok(files.includes(asset), asset);
    }
  });

  it("contains every file and heading that its pages link to", () => {
    const root = join(project, "node_modules/consul-alicloud");
    const files = readdirSync(root, { recursive: true, encoding: "utf8" });
    const pages = files.filter(
      (name) => name.endsWith(".md") && !name.startsWith("node_modules/") && findEnglishSource(name) === undefined,
    );

    deepEqual(findDeadLinks(root, pages), []);
  });

  it("passes start --check", async () => {
    const { binary } = await findConsul(getReleaseSettings(stackConfig("local")));
    const { status, stdout, stderr } = runCli(project, ["start", "--check"], { CONSUL_BIN: binary });

    equal(status, 0, stdout + stderr);
    match(stdout, /^All checks passed/m);
  });

  it("writes a local stack file that accepts the tutorial's application, and keeps it from then on", async () => {
    const cwd = join(directory, "tutorial");
    mkdirSync(cwd);
    const stackFile = join(cwd, "Pulumi.local.yaml");
    const tutorial = readFileSync(join(programDir, "docs/tutorials/local-cluster.md"), "utf8");
    const apps = /```yaml\nconfig:\n([^`]+)/.exec(tutorial)?.[1] ?? "";
    // The file is written before Consul is looked for, so no cluster has to start.
    const start = () => runCli(cwd, ["start"], { CONSUL_BIN: join(cwd, "missing") });

    match(start().stderr, /^Wrote Pulumi\.local\.yaml/m);
    appendFileSync(stackFile, apps);
    start();

    ok(apps.includes("orders") && readFileSync(stackFile, "utf8").endsWith(apps));
    const { binary } = await findConsul(getReleaseSettings(stackConfig("local")));
    const { status, stdout, stderr } = runCli(cwd, ["start", "--check"], { CONSUL_BIN: binary });
    equal(status, 0, stdout + stderr);
  });

  it("has the syntax of the sources, and caches its compiled code", () => {
    const root = join(project, "node_modules/consul-alicloud");
    match(readFileSync(join(root, "dist/cli/framework/confirm.js"), "utf8"), /^ +using terminal = /m);

    runCli(project, ["--version"], { NODE_OPTIONS: undefined });
    ok(readdirSync(join(root, "node_modules/.cache/v8"), { recursive: true }).length > 1);
  });

  it("names its own command in hints, instead of the npm aliases", () => {
    const { status, stderr } = runCli(project, ["status", "local"]);

    equal(status, 2);
    match(stderr, /npx consul-alicloud start --stack local/);
  });

  it("bundles a local stack file that refers to no file of a clone", () => {
    const text = readFileSync(join(project, "node_modules/consul-alicloud/dist/Pulumi.local.yaml"), "utf8");

    ok(text.includes("config:") && !text.includes("$schema"), text);
  });

  it("contains every page that a message can name, at the path that the message prints", async () => {
    const pages = collectHints().pages.map(({ page }) => page.replace(/#.*/, ""));
    const script = `const { formatDocsPath } = require(process.argv[1]);
console.log(process.argv.slice(2).map((page) => formatDocsPath(page)).join("\\n"));`;
    const hintsModule = join(project, "node_modules/consul-alicloud/dist/lib/util/hints");

    // The second directory does not depend on the package, as with `npx` or a global installation.
    for (const cwd of [project, directory]) {
      const paths = (await run(cwd, process.execPath, "--eval", script, hintsModule, ...pages)).trim().split("\n");
      equal(paths.length, pages.length);
      deepEqual(
        paths.filter((path) => !existsSync(resolve(cwd, path))),
        [],
      );
    }
    match(runCli(project, ["doctor", "--help"]).stdout, /node_modules\/consul-alicloud\/docs\/reference\/checks\.md/);
  });

  it("shows the status of a component in a user's program, which has no stack file", () => {
    const bin = join(directory, "bin");
    mkdirSync(bin);
    fakePulumi(bin, {}, {});
    const settings = { environment: "dev", servers: { platform: "kubernetes" }, cluster: { context: "nowhere" } };
    const outputs = { outputsVersion: 1, managementToken: "token", settings };
    const resources = [
      { urn: "urn:pulumi:prod::mine::consul:index:ConsulCluster::a", type: "consul:index:ConsulCluster", outputs },
    ];
    writeFileSync(join(bin, "export.json"), JSON.stringify({ deployment: { resources } }));
    writeFileSync(join(bin, "kubectl"), '#!/bin/sh\necho "error: called with $*" >&2\nexit 1\n', { mode: 0o755 });
    const { status, stderr } = runCli(project, ["status", "prod"], {
      PATH: bin + delimiter + (process.env.PATH ?? ""),
    });
    match(stderr, /^status: kubectl get: error: called with .*--context[ =]nowhere/);
    equal(status, 2);
  });

  const program = (change = "") => `import { ConsulCluster } from "consul-alicloud";
const consul = new ConsulCluster("consul", ${JSON.stringify(readClusterArgs("prod"))});
export const retryJoin = consul.retryJoin;
${change}`;

  const preview = async (text: string) => {
    writeFileSync(join(project, "index.ts"), text);
    writeFileSync(join(project, "Pulumi.yaml"), "name: mine\nruntime: { name: nodejs, options: {} }\n");
    const config = { "alicloud:region": "cn-hangzhou" };
    const result = await runProcess("prod", new CloudProviders(prodOutputs), { directory: project, config });
    equal(result.exitCode, 0, result.log + result.output);
    return result;
  };

  const page = readFileSync(join(programDir, "docs/operations/library.md"), "utf8");
  const examples = [...page.matchAll(/```ts\n([\s\S]*?)```/g)].map(([, text = ""]) => text);

  it("has types that accept a stack's settings and the manual's examples, and reject a typo", () => {
    equal(examples.length, 2);
    const sources = {
      "prod.ts": program(),
      "typo.ts": program('new ConsulCluster("b", { enviroment: "dev" });'),
      ...Object.fromEntries(examples.map((text, i) => [`example-${i}.ts`, text])),
    };
    for (const [name, text] of Object.entries(sources)) writeFileSync(join(project, name), text);

    const { options } = ts.parseCommandLine("--strict --target es2022 --module commonjs --types node".split(" "));
    const host = { ...ts.createCompilerHost(options), getCurrentDirectory: () => project };
    const compilation = ts.createProgram(
      Object.keys(sources).map((name) => join(project, name)),
      options,
      host,
    );

    // Checking the providers' own declarations would take most of the time.
    const ownFiles = compilation
      .getSourceFiles()
      .filter(({ fileName }) => !/node_modules\/(?!consul-alicloud\/)/.test(fileName));
    const errors = ownFiles.flatMap((file) => ts.getPreEmitDiagnostics(compilation, file));

    match(ts.formatDiagnostics(errors, host), /^typo\.ts.*'enviroment' does not exist.*\n$/);
  });

  it("describes each setting in its types", () => {
    const types = readFileSync(join(project, "node_modules/consul-alicloud/dist/stacks/component/args.d.ts"), "utf8");

    match(types, /Consul datacenter[^]{0,80}Default: "dc1"/);
  });

  /** Creates a project from the template. Its packages are links to those of `project`, and to this checkout's Mocha. */
  function copyTemplate(name: string): string {
    const cwd = join(project, name);
    cpSync(join(programDir, "templates/typescript"), cwd, { recursive: true });
    mkdirSync(join(cwd, "node_modules"));
    symlinkSync(join(project, "node_modules/@pulumi"), join(cwd, "node_modules/@pulumi"));
    symlinkSync(join(programDir, "node_modules/mocha"), join(cwd, "node_modules/mocha"));
    return cwd;
  }

  it("has a template that Pulumi runs without a compiler, and whose types are valid", async () => {
    const cwd = copyTemplate("compiled");
    await run(cwd, process.execPath, join(programDir, "node_modules/typescript-native/bin/tsc"));

    // Only a compiler would reject this.
    appendFileSync(join(cwd, "index.ts"), 'export const count: number = "three";\n');
    const config = { "alicloud:region": "eu-central-1" };
    const result = await runProcess("dev", new CloudProviders(prodOutputs), { directory: cwd, config });

    equal(result.exitCode, 0, result.log + result.output);
    equal(result.types.filter((type) => type === "alicloud:ecs/instance:Instance").length, 3);
  });

  it("previews the template offline as Node runs it, also with import.meta and a top-level await", () => {
    const cwd = copyTemplate("offline");
    writeFileSync(join(cwd, "Pulumi.dev.yaml"), "config:\n  alicloud:region: eu-central-1\n");
    const projectFile = readFileSync(join(cwd, "Pulumi.yaml"), "utf8");
    writeFileSync(
      join(cwd, "Pulumi.yaml"),
      projectFile.replace("options:", "options:\n    nodeargs: --trace-warnings"),
    );
    writeFileSync(join(cwd, "name.ts"), 'export const name: string = import.meta.filename.slice(-"name.ts".length);');

    for (const [i, expression] of ["name", "await Promise.resolve(name)"].entries()) {
      const imports = i === 0 ? 'import { name } from "./name.ts";' : "";
      appendFileSync(join(cwd, "index.ts"), `${imports}\nnew alicloud.vpc.Network("${i}-" + (${expression}));\n`);
      const { status, stdout, stderr } = runCli(cwd, ["preview", "--stack", "dev", "--json"]);

      equal(status, 0, stdout + stderr);
      const names = (JSON.parse(stdout) as Preview).resources.map(({ name }) => name);
      ok(names.includes(`${i}-name.ts`) && names.includes("consul-consul-3"), names.join());
    }
  });

  it("passes the unit test of the manual and the template, and sends no request although it has credentials", async () => {
    const cwd = copyTemplate("template");
    const fake = await startFakeAlicloud(createAccount("eu-central-1"));
    const env = {
      ...fake.env,
      PATH: [process.env.PATH, join(programDir, "node_modules/.bin")].join(delimiter),
      PULUMI_CONFIG: JSON.stringify({ "alicloud:region": "eu-central-1" }),
    };

    const args = ["test", "--no-update-notifier"];
    const { stdout } = await promisify(execFile)("npm", args, { cwd, env }).finally(() => fake.stop());

    match(stdout, /1 passing/);
    deepEqual(fake.calls, []);
  });

  describe("`pulumi preview` of the prod stack's settings, without a mirror", () => {
    let result: Awaited<ReturnType<typeof preview>>;
    before(async () => (result = await preview(program().replace(/"downloadMirror":"[^"]*",/, ""))));

    it("names the package's own command and manual in its warnings", () => {
      match(
        result.log,
        /`npx consul-alicloud mirror [^`]*` .*\(node_modules\/consul-alicloud\/docs\/operations\/mainland-china\.md\)/,
      );
    });

    it("has the same resources as the stack", async () => {
      const { resources } = await runCommittedStack("prod");
      const wrapperTypes = ["pulumi:pulumi:Stack", "consul:index:ConsulCluster"];
      deepEqual(
        result.types.filter((type) => !wrapperTypes.includes(type)).sort(),
        resources
          .map(({ type }) => type)
          .filter((type) => type !== storedOutputsType)
          .sort(),
      );
    });
  });

  describe("consul-alicloud preview", () => {
    const template = readFileSync(join(programDir, "templates/typescript/index.ts"), "utf8");

    function previewProject(source: string, runtime = "nodejs") {
      writeFileSync(join(project, "index.ts"), source);
      writeFileSync(join(project, "Pulumi.yaml"), `name: mine\nruntime: ${runtime}\n`);
      writeFileSync(join(project, "Pulumi.dev.yaml"), "config:\n  alicloud:region: eu-central-1\n");
      return runCli(project, ["preview", "--stack", "dev", "--json"], { USER_SECRET: "not-for-the-preview" });
    }

    it("previews the project's own program as a dry run, and masks its secrets", () => {
      const { status, stdout, stderr } = previewProject(`${template}
import * as pulumi from "@pulumi/pulumi";
import * as random from "@pulumi/random";
if (!pulumi.runtime.isDryRun()) throw new Error("not a dry run");
new random.RandomPet("pet", { prefix: pulumi.secret(process.env.USER_SECRET) });`);

      equal(status, 0, stdout + stderr);
      const { resources } = JSON.parse(stdout) as Preview;
      const countType = (type: string) => resources.filter((resource) => resource.type === type).length;
      deepEqual([countType("alicloud:vpc/switch:Switch"), countType("alicloud:ecs/instance:Instance")], [3, 3]);
      deepEqual(resources.find(({ name }) => name === "pet")?.inputs, { prefix: "[secret]" });
    });

    it("reports invalid arguments of the component", () => {
      const { status, stderr } = previewProject(template.replace('"dev"', '"production"'));

      equal(status, 2);
      match(stderr, /environment: "production"/);
    });

    it("refers to `pulumi preview` for a data source or another language", () => {
      const dataSource = previewProject(`${template}\nexport const available = alicloud.getZonesOutput({});`);
      equal(dataSource.status, 2);
      match(dataSource.stderr, /calls alicloud:index\/getZones:getZones, .*Run `pulumi preview` instead/);

      const python = previewProject(template, "python");
      equal(python.status, 2);
      match(python.stderr, /this one uses python\. Run `pulumi preview` instead/);
    });
  });

  it("creates a project in an empty directory with `npx ... init`, which Pulumi can deploy", async function () {
    await requirePulumi(this);
    const empty = join(directory, "empty");
    mkdirSync(empty);
    const fake = await startFakeAlicloud(createAccount("ap-southeast-5"));
    const backend = new Project("trial", { ...fake.env, ACK_KUBECONFIG_FILE: join(directory, "kubeconfig") });
    writeFileSync(join(directory, "kubeconfig"), fake.account.clusters[0]?.kubeconfig ?? "");
    const runInProject = (command: string) => backend.expectSuccess(`cd '${empty}' && ${command}`);

    try {
      const npx = `npx --yes --package "$(ls '${directory}'/*.tgz)" consul-alicloud`;
      const output = await runInProject(`${npx} init trial --region ap-southeast-5 --cluster platform`);
      match(output, /^ {2}npx consul-alicloud doctor trial$/m);

      match(await runInProject("npx --no consul-alicloud preview trial"), /consul-consul-3/);
      match(await runInProject("pulumi preview -s trial --non-interactive"), /DaemonSet/);
    } finally {
      backend.remove();
      fake.stop();
    }
  });

  describeGeneratedJobs(() => ({ tarball, project }));

  // Runs last, because it replaces the package. The project keeps its dependencies, which saves installing them again.
  describe("installed from a git URL", () => {
    /** Commits this checkout, with its uncommitted changes, to a new repository. @returns its URL for npm */
    async function commitWorkingTree(): Promise<string> {
      const repository = join(directory, "source.git");
      const git = (...args: string[]) => run(programDir, "git", "--git-dir", repository, "--work-tree", ".", ...args);

      await run(directory, "git", "init", "--bare", repository);
      await git("add", "--all");
      await git("-c", "user.name=Test", "-c", "user.email=test@example.com", "commit", "--no-gpg-sign", "-m", "Test");
      return `git+file://${repository}`;
    }

    it("has the same files as the tarball, with npm 12 and the option that the pipelines pass", async () => {
      const url = await commitWorkingTree();
      const [installed, fromTarball] = [join(project, "node_modules/consul-alicloud"), join(directory, "from-tarball")];
      renameSync(installed, fromTarball);

      await run(directory, "npm", "install", "--prefix", "npm", "--no-audit", "--prefer-offline", "npm@12.2.3");
      const npm = join(directory, "npm/node_modules/.bin/npm");
      const install = ["install", "--no-audit", "--prefer-offline", `consul-alicloud@${url}`];

      await rejects(run(project, npm, ...install), /EALLOWGIT/);
      await run(project, npm, ...install, ...listNpmOptions(url));

      match(readFileSync(join(project, "node_modules/.package-lock.json"), "utf8"), /"resolved": "git\+file:/);
      equal(
        await run(directory, "diff", "--recursive", "--brief", "--exclude=node_modules", fromTarball, installed),
        "",
      );
    });
  });
});
