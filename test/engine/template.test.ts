import { deepEqual, equal, match } from "assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../cli/project/paths";
import { GitServer } from "../support/engine/git-server";
import { needPrograms, Project } from "../support/engine/project";

// `pulumi new` with the template of a program of somebody's own, by the real CLI.

describe("pulumi new", function () {
  this.timeout(300_000);
  const directory = mkdtempSync(join(tmpdir(), "template-"));
  const files = [".gitignore", "Pulumi.yaml", "index.ts", "package.json", "tsconfig.json"];
  let project: Project;
  let forge: GitServer;

  before(async function () {
    needPrograms(this, "pulumi");
    project = new Project("prod");
    forge = await GitServer.start(directory, "v9.9.9");
  });
  after(() => {
    (forge as GitServer | undefined)?.stop();
    (project as Project | undefined)?.remove();
    rmSync(directory, { recursive: true });
  });

  const make = async (name: string, template: string, more = "") => {
    const target = join(directory, name);
    mkdirSync(target, { recursive: true });
    const command = `cd '${target}' && SSL_CERT_FILE='${forge.caFile}' pulumi new '${template}' --generate-only --yes ${more}`;
    await project.done(`${command} --name platform`);
    return target;
  };

  it("makes a program of five files from a directory", async () => {
    const target = await make("local", join(programDir, "templates"));
    deepEqual(readdirSync(target).sort(), files);
    const { name, template } = parse(readFileSync(join(target, "Pulumi.yaml"), "utf8")) as Record<string, unknown>;
    deepEqual([name, template], ["platform", undefined]);
  });

  it("makes it from the repository's URL, by a tag too", async () => {
    for (const [i, path] of ["templates", "templates/typescript", "tree/v9.9.9/templates"].entries()) {
      deepEqual(readdirSync(await make(`by-url-${i}`, `${forge.url}/${path}`)).sort(), files);
    }
  });

  it("leaves the file of a stack as it is", async () => {
    const target = join(directory, "used");
    mkdirSync(target);
    const text = "config:\n  alicloud:region: cn-beijing\n  consul:environment: prod\n";
    writeFileSync(join(target, "Pulumi.prod.yaml"), text);
    await make("used", join(programDir, "templates"), "--force");
    equal(readFileSync(join(target, "Pulumi.prod.yaml"), "utf8"), text);
  });

  it("has the packages that this program is tried with", () => {
    const read = (file: string) => JSON.parse(readFileSync(join(programDir, file), "utf8")) as Record<string, object>;
    const { dependencies = {}, devDependencies } = read("templates/typescript/package.json");
    const { peerDependencies = {}, devDependencies: own = {} } = read("package.json");
    deepEqual({ ...peerDependencies, ...dependencies }, peerDependencies);
    deepEqual({ ...own, ...devDependencies }, own);
    match(readFileSync(join(programDir, "templates/typescript/Pulumi.yaml"), "utf8"), /npm install git\+https:/);
  });
});
