import { deepEqual, equal, match } from "assert/strict";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../cli/project/paths";
import { useCleanups } from "../support/runner/cleanup";
import { GitServer } from "../support/engine/git-server";
import { Project, requirePulumi } from "../support/engine/project";
import { useTempDir } from "../support/runner/temp-dir";

describe("`pulumi new` with the project template", function () {
  this.timeout(300_000);
  const directory = useTempDir();
  const files = [".gitignore", "Pulumi.yaml", "index.test.ts", "index.ts", "package.json", "tsconfig.json"];
  let project: Project;
  let gitServer: GitServer;
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod");
    defer(() => project.remove());
    gitServer = await GitServer.start(directory, "v9.9.9");
    defer(() => gitServer.stop());
  });

  const createProject = async (name: string, template: string, options = "") => {
    const target = join(directory, name);
    mkdirSync(target, { recursive: true });
    const command = `cd '${target}' && SSL_CERT_FILE='${gitServer.caFile}' pulumi new '${template}' --generate-only --yes ${options}`;
    await project.expectSuccess(`${command} --name platform`);
    return target;
  };

  it("creates a project of six files from a directory", async () => {
    const target = await createProject("local", join(programDir, "templates"));
    deepEqual(readdirSync(target).sort(), files);
    const { name, template } = parse(readFileSync(join(target, "Pulumi.yaml"), "utf8")) as Record<string, unknown>;
    deepEqual([name, template], ["platform", undefined]);
  });

  it("creates it from the repository's URL, with or without a tag", async () => {
    for (const [i, path] of ["templates", "templates/typescript", "tree/v9.9.9/templates"].entries()) {
      deepEqual(readdirSync(await createProject(`by-url-${i}`, `${gitServer.url}/${path}`)).sort(), files);
    }
  });

  it("does not modify an existing stack file", async () => {
    const target = join(directory, "used");
    mkdirSync(target);
    const text = "config:\n  alicloud:region: cn-beijing\n  consul:environment: prod\n";
    writeFileSync(join(target, "Pulumi.prod.yaml"), text);
    await createProject("used", join(programDir, "templates"), "--force");
    equal(readFileSync(join(target, "Pulumi.prod.yaml"), "utf8"), text);
  });

  it("uses the dependency versions that this repository is tested with", () => {
    const read = (file: string) => JSON.parse(readFileSync(join(programDir, file), "utf8")) as Record<string, object>;
    const { dependencies = {}, devDependencies } = read("templates/typescript/package.json");
    const { peerDependencies = {}, ...repo } = read("package.json");
    const tools = { ...repo.dependencies, ...repo.devDependencies };
    deepEqual({ ...peerDependencies, ...dependencies }, peerDependencies);
    deepEqual({ ...tools, ...devDependencies }, tools);
    match(
      readFileSync(join(programDir, "templates/typescript/Pulumi.yaml"), "utf8"),
      /npm install --allow-git=root git\+https:/,
    );
  });
});
