import { deepEqual, equal, match, ok } from "assert/strict";
import { copyFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import type { AppAccess } from "../../stacks/outputs";
import { createAccount } from "../support/alicloud/account";
import { startFakeAlicloud } from "../support/alicloud/server";
import { Project, requirePulumi } from "../support/engine/project";
import { readProjectFile } from "../support/project/project-files";
import { useCleanups } from "../support/runner/cleanup";

const appCount = 40;
const maxLines = 200;
const unattended = "--yes --non-interactive";

function findLine(page: string, pattern: RegExp): string {
  const line = pattern.exec(readProjectFile(page))?.[0];
  ok(line, `${page} has no line like ${pattern}`);
  return line;
}

describe(`an update that changes nothing in a stack with ${appCount} applications`, function () {
  this.timeout("30m");
  const defer = useCleanups();
  let project: Project;

  before(async function () {
    await requirePulumi(this);
    const cloud = await startFakeAlicloud(createAccount("ap-southeast-5"));
    defer(() => cloud.stop());
    project = new Project("prod", cloud.env);
    defer(() => project.remove());

    copyFileSync(join(programDir, "test/stacks/Pulumi.init-prod.yaml"), project.stackFile);
    project.useFakeServers();
    project.editConfig((config) => {
      config["consul:cluster"] = { context: "fake" };
      config["consul:apps"] = Array.from({ length: appCount }, (_, i) => ({
        name: `app-${i}`,
        namespace: `team-${i % 5}`,
        preset: "spring",
      }));
      delete config["consul:alerts"];
    });
    await project.expectSuccess(
      `pulumi stack init prod && PULUMI_EXPERIMENTAL=true PULUMI_SKIP_CHECKPOINTS=true ${project.up}`,
    );
  });

  async function assertShortWithWarning(command: string): Promise<void> {
    const output = await project.expectSuccess(`${command} ${unattended}`);

    const lines = output.split("\n").length;
    ok(lines < maxLines, `${command} printed ${lines} lines`);
    match(output, /warning: consul:alerts is not set/);
  }

  it(`prints fewer than ${maxLines} lines with the README's command, and keeps the outputs`, async () => {
    await assertShortWithWarning(findLine("README.md", /^pulumi up .*/m));

    const json = await project.expectSuccess("pulumi stack output apps -s prod --json 2>/dev/null");
    const apps = JSON.parse(json) as Record<string, AppAccess>;
    equal(Object.keys(apps).length, appCount);
    deepEqual(
      Object.values(apps).filter(({ environment, hooks, controller }) => !(environment.length && hooks && controller)),
      [],
    );
  });

  it("is as short without the flag, in a shell that is set up as the manual says", async () => {
    const setup = findLine("docs/reference/pulumi-flags.md", /^export PULUMI_OPTION_.*/m);

    await assertShortWithWarning(`${setup}; pulumi up -s prod --skip-preview`);
  });
});
