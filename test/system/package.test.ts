import { deepEqual, equal, match, notEqual, ok } from "assert/strict";
import { execFile, spawnSync } from "child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { delimiter, join } from "path";
import { promisify } from "util";
import { FixtureProviders, prodOutputs } from "../../cli/mocks/fixtures";
import { programDir } from "../../cli/project/paths";
import { stackConfig } from "../../cli/project/stack-file";
import { findConsul, getReleaseSettings } from "../../cli/tools/consul-binary";
import { runProcess } from "../../hack/bench/program-process";
import { clusterArgs } from "../support/cluster-args";
import { committedRun } from "../support/committed-run";
import { fakePulumi } from "../support/fake-pulumi";

// The package as people get it: npm packs it, or installs it by a git URL. Packages come from the registry.

/** Gives ids of the form that the cloud's have. */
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
  this.timeout(900_000);
  let directory: string;
  let project: string;

  const run = async (cwd: string, command: string, ...args: readonly string[]) =>
    (await promisify(execFile)(command, args, { cwd, maxBuffer: 1 << 26 })).stdout;

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), "package-"));
    project = join(directory, "project");
    mkdirSync(project);
    await run(programDir, "npm", "pack", "--pack-destination", directory);
    const [tarball = ""] = readdirSync(directory).filter((name) => name.endsWith(".tgz"));
    writeFileSync(join(project, "package.json"), JSON.stringify({ name: "mine", private: true }));
    await run(project, "npm", "install", "--ignore-scripts", "--no-audit", join(directory, tarball));
  });
  after(() => rmSync(directory, { recursive: true, force: true }));

  it("holds compiled code and what is read at run time, and no sources", () => {
    const own = join(project, "node_modules/consul-alicloud");
    const files = readdirSync(own, { recursive: true }).map(String);
    deepEqual(
      files.filter((name) => name.endsWith(".ts") && !name.endsWith(".d.ts")),
      [],
    );
    for (const needed of ["dist/consul/scripts/acl.sh", "dist/monitoring/rules.yaml", "dist/Pulumi.local.yaml"]) {
      ok(files.includes(needed), needed);
    }
  });

  it("brings a cluster up on this machine, checks it and takes it down", async () => {
    const { binary } = await findConsul(getReleaseSettings(stackConfig("local")));
    const args = ["consul-alicloud", "start", "--check"];
    const { status, stdout, stderr } = spawnSync("npx", args, {
      cwd: project,
      encoding: "utf8",
      env: { ...process.env, CONSUL_BIN: binary },
    });
    equal(status, 0, stdout + stderr);
    match(stdout, /^All is well/m);
  });

  it("names its tasks as it is called, and what is wrong with a call", () => {
    const call = (...args: string[]) =>
      spawnSync("npx", ["consul-alicloud", ...args], { cwd: project, encoding: "utf8" });
    match(call("start", "--help").stdout, /^npx consul-alicloud start \[OPTION…\]/);
    const wrong = call("strat");
    equal(wrong.status, 2);
    match(wrong.stderr, /^there is no task strat\n[\s\S]* {2}start /);
  });

  it("asks for a cluster of somebody's own program, which has no stack file", () => {
    const bin = join(directory, "bin");
    mkdirSync(bin);
    fakePulumi(bin, {}, {});
    const settings = { environment: "dev", servers: { platform: "kubernetes" }, cluster: { context: "nowhere" } };
    const outputs = { outputsVersion: 1, settings };
    const resources = [{ urn: "urn::a", type: "consul:index:ConsulCluster", outputs }];
    writeFileSync(join(bin, "export.json"), JSON.stringify({ deployment: { resources } }));
    writeFileSync(join(bin, "kubectl"), '#!/bin/sh\necho "error: asked with $*" >&2\nexit 1\n', { mode: 0o755 });
    const env = { ...process.env, PATH: `${bin}${delimiter}${process.env.PATH ?? ""}` };
    const args = ["consul-alicloud", "status", "prod"];
    const { status, stderr } = spawnSync("npx", args, { cwd: project, encoding: "utf8", env });
    match(stderr, /^status: kubectl get: error: asked with .*--context[ =]nowhere/);
    equal(status, 2);
  });

  const program = (change = "") => `import { ConsulCluster } from "consul-alicloud";
const consul = new ConsulCluster("consul", ${JSON.stringify(clusterArgs("prod"))});
export const retryJoin = consul.retryJoin;
${change}`;

  const preview = async (text: string) => {
    writeFileSync(join(project, "index.ts"), text);
    writeFileSync(join(project, "Pulumi.yaml"), "name: mine\nruntime: { name: nodejs, options: {} }\n");
    const config = { "alicloud:region": "cn-hangzhou" };
    const made = await runProcess("prod", new CloudProviders(prodOutputs), { directory: project, config });
    equal(made.exitCode, 0, made.log + made.output);
    return made;
  };
  const compile = (text: string) => {
    writeFileSync(join(project, "index.ts"), text);
    const tsc = join(programDir, "node_modules/typescript/bin/tsc");
    const options = "--noEmit --strict --target es2022 --module commonjs --types node index.ts".split(" ");
    return spawnSync(process.execPath, [tsc, ...options], { cwd: project, encoding: "utf8" });
  };

  it("gives its types to a program, with what each setting means", () => {
    match(compile(program('new ConsulCluster("b", { enviroment: "dev" });')).stdout, /'enviroment' does not exist/);
    const { status, stdout } = compile(program());
    equal(status, 0, stdout);
    const types = readFileSync(join(project, "node_modules/consul-alicloud/dist/library/args.d.ts"), "utf8");
    match(types, /name of the Consul datacenter; "dc1" unless given/);
  });

  it("compiles the examples of the documents, and makes a cluster by the first, which is the template's too", async () => {
    const page = readFileSync(join(programDir, "docs/library.md"), "utf8");
    const examples = [...page.matchAll(/```ts\n([\s\S]*?)```/g)].map(([, text = ""]) => text);
    equal(examples.length, 2);
    for (const text of examples) equal(compile(text).stdout, "");
    const [example = ""] = examples;
    equal(readFileSync(join(programDir, "templates/typescript/index.ts"), "utf8"), example);
    const made = await preview(example);
    equal(made.types.filter((type) => type === "alicloud:ecs/instance:Instance").length, 3);
  });

  it("previews the same resources as the stack with the same settings", async () => {
    const made = await preview(program());
    const { resources } = await committedRun("prod");
    const own = ["pulumi:pulumi:Stack", "consul:index:ConsulCluster"];
    deepEqual(made.types.filter((type) => !own.includes(type)).sort(), resources.map(({ type }) => type).sort());
  });

  it("is installed by a git URL too", async () => {
    const other = join(directory, "by-git");
    mkdirSync(other);
    writeFileSync(join(other, "package.json"), JSON.stringify({ name: "mine", private: true }));
    await run(other, "npm", "install", "--no-audit", `git+file://${programDir}`);
    ok(existsSync(join(other, "node_modules/consul-alicloud/dist/library/index.js")));
    notEqual(await run(other, "npx", "consul-alicloud", "--help"), "");
  });
});
