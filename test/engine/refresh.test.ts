import { deepEqual, match } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { listStackNames } from "../../cli/project/stack-file";
import { listInitStackFiles } from "../../hack/generate/init-stack";
import { Project, requirePulumi } from "../support/engine/project";
import { drainLog } from "../support/engine/region";
import { formatStackInit } from "../support/engine/vault";
import { applyChange } from "../support/program/setting-changes";
import { itWeekly } from "../support/runner/scope";

/** The stacks that share a backend, in the order of their deployment. */
const committedStacks = [
  ["local"],
  ["dev"],
  ["staging"],
  ["prod"],
  ["staging-servers", "staging-agents"],
  ["prod-servers", "prod-agents"],
];

/** The release tier has one stack for each platform of the servers. */
const samples = ["dev", "prod"];

const initFlags = [
  ["--environment", "dev"],
  ["--environment", "staging"],
  ["--environment", "prod"],
  ["--environment", "prod", "--two-stacks"],
];

describe("a refresh after the first update finds nothing, and a change still deploys", function () {
  this.timeout("15m");
  let project: Project;

  before(function () {
    return requirePulumi(this);
  });

  beforeEach(() => {
    project = new Project("prod");
    project.useFakeServers();
  });
  afterEach(() => project.remove());

  async function deployAndRefresh(stack: string): Promise<void> {
    const pulumi = (args: string) => project.expectSuccess(`pulumi ${args} -s ${stack} --non-interactive`);
    const useFakeCluster = (config: Record<string, unknown>): void => {
      if (config["consul:cluster"]) applyChange(config, { cluster: { context: "fake" } });
    };
    project.editConfig(useFakeCluster, stack);
    await project.expectSuccess(formatStackInit(stack));
    await pulumi("up --yes --skip-preview");
    drainLog(project.regionFile);

    await pulumi("refresh --yes --skip-preview --expect-no-changes");
    await pulumi("preview --expect-no-changes");
    deepEqual(drainLog(project.regionFile), []);

    project.editConfig((config) => applyChange(config, { logLevel: "warn" }), stack);
    match(await pulumi("up --yes --skip-preview"), /\d+ updated/);
    await pulumi("preview --refresh --expect-no-changes");
  }

  it("is tested for every committed stack", () => {
    deepEqual(committedStacks.flat().sort(), listStackNames(programDir).sort());
  });

  for (const stacks of committedStacks) {
    (samples.includes(stacks.join()) ? it : itWeekly)(`in ${stacks.join(" and ")}`, async () => {
      for (const stack of stacks) await deployAndRefresh(stack);
    });
  }

  for (const flags of initFlags) {
    itWeekly(`in what \`init ${flags.join(" ")}\` writes`, async () => {
      for (const { name, content } of await listInitStackFiles("new", ...flags)) {
        writeFileSync(join(project.workDir, `Pulumi.${name}.yaml`), content);
        await deployAndRefresh(name);
      }
    });
  }
});
