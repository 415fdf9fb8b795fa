import { deepEqual, equal, match, ok, throws } from "assert/strict";
import { execFileSync } from "child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { dirname, join } from "path";
import { parse } from "yaml";
import { Forge } from "../../../../../cli/commands/init/model";
import { pulumiVersion } from "../../../../../cli/commands/init/pipelines/model";
import {
  assertPipelinesAbsent,
  assertProjectExists,
  Pipelines,
  PipelineStack,
  planPipelines,
  warnAboutInstallation,
  warnAboutUnlistedStack,
} from "../../../../../cli/commands/init/pipelines/plan";
import { readProjectFile } from "../../../../support/project-files";

// test/local/pipeline-scripts.test.ts runs the jobs' scripts, and test/local/workflows.test.ts runs actionlint.

describe("the pipelines that init writes", () => {
  const prod: PipelineStack = { ref: "prod", name: "prod", environment: "prod", role: "all" };
  let root: string;
  let project: string;
  let warnings: string[];

  const warn = (message: string): void => void warnings.push(message);
  const plan = (forge: Forge, stacks = [prod]): Pipelines => planPipelines(forge, project, stacks, warn);
  const listFiles = ({ files }: Pipelines): string[] => files.map(({ file }) => file);

  function write(file: string, content: string): void {
    mkdirSync(dirname(join(project, file)), { recursive: true });
    writeFileSync(join(project, file), content);
  }

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "pipelines-"));
    execFileSync("git", ["init", "--quiet", root]);
    project = join(root, "infra: 平台");
    warnings = [];
    write("Pulumi.yaml", "name: consul\n");
  });
  afterEach(() => rmSync(root, { recursive: true }));

  it("deploy prod last and agents after servers, and leave out local clusters", () => {
    throws(() => plan("github", []), /has no stack to deploy/);

    write("Pulumi.a.yaml", "config: { consul:environment: prod, consul:serversStack: o/consul/prod }");
    write("Pulumi.b.yaml", "\uFEFFconfig:\r\n  consul:environment: staging\r\n");
    write("Pulumi.b copy.yaml", "");
    write("Pulumi.dev.yaml", "");
    write("Pulumi.local.yaml", "config: { consul:servers: { platform: local } }");
    write("Pulumi.unfinished.yaml", "config: { consul:environment: local }");

    deepEqual(plan("github").stacks, ["dev", "b", "prod", "a"]);
    match(warnings.join(), /leave out Pulumi\.b copy\.yaml/);
  });

  it("need a Pulumi project", () => {
    assertProjectExists(project);

    rmSync(join(project, "Pulumi.yaml"));
    throws(() => assertProjectExists(project), /has no Pulumi\.yaml.*init\.md#without-a-clone/);
  });

  it("are at the root of the repository, and run in the project's directory", () => {
    const pipelines = plan("github");
    const { jobs } = parse(pipelines.files[1]?.content ?? "") as { jobs: { run: { defaults: unknown } } };

    deepEqual(listFiles(pipelines), ["../.github/workflows/consul.yml", "../.github/workflows/consul-job.yml"]);
    deepEqual(jobs.run.defaults, { run: { "working-directory": "infra: 平台" } });
  });

  it("leave an existing .gitlab-ci.yml alone, and set nothing global", () => {
    deepEqual(listFiles(plan("gitlab")), ["../.gitlab/consul.yml", "../.gitlab-ci.yml"]);

    write("../.gitlab-ci.yml", "build: { script: make }\n");
    const pipelines = plan("gitlab");

    deepEqual(listFiles(pipelines), ["../.gitlab/consul.yml"]);
    match(warnings.join(), /Add `local: \.gitlab\/consul\.yml` to its `include`/);
    for (const key of Object.keys(parse(pipelines.files[0]?.content ?? "") as object)) match(key, /^\.?consul/);
  });

  it("are never overwritten, so a later stack gets a warning", () => {
    write("../.github/workflows/consul.yml", "");
    warnAboutUnlistedStack(project, warn);

    throws(() => assertPipelinesAbsent(plan("github"), project), /will not overwrite \S+consul\.yml\./);
    match(warnings.join(), /consul\.yml does not list the new stack/);
  });

  it("get a warning if a runner could not install the package", () => {
    warnAboutInstallation(project, warn);
    for (const source of ["file:../in.tgz", "git+https://example.com/a.git", "file:../../out.tgz"]) {
      const packages = { "": { dependencies: { "consul-alicloud": source } } };
      write("package-lock.json", JSON.stringify({ packages }, null, 2));
      warnAboutInstallation(project, warn);
    }

    match(warnings.join("\n"), /^the pipelines need a package-lock.*\na pipeline cannot install \S+out\.tgz.*$/);
  });

  it("use the same actions and Pulumi version as this repository", () => {
    const own = [".github/workflows/preview.yml", ".github/actions/setup/action.yml"].map((file) =>
      readProjectFile(file),
    );
    const actions = plan("github").files[1]?.content.match(/uses: .*/g) ?? [];

    equal(actions.length, 4);
    for (const pin of [...actions, `pulumi-version: ${pulumiVersion}`]) ok(own.join().includes(pin), pin);
  });
});
