// What the pipelines read from the real Pulumi CLI: its history, and its previews.

import { deepEqual, doesNotMatch, match } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { useCleanups } from "../support/runner/cleanup";
import { setDaysLeft } from "../support/engine/certificates";
import { Project, requirePulumi } from "../support/engine/project";
import { failNextCall, readRegion } from "../support/engine/region";

describe("the pipelines' commands, with the Pulumi CLI", function () {
  this.timeout("20m");
  const addCleanup = useCleanups();
  let project: Project;
  let firstUpdate: string;

  const git = "git -c user.name=t -c user.email=t@example.com";
  /** cli/bin.js would run `npm ci` in the copy, whose node_modules is a link to this checkout's. */
  const cli = `node --require ./lib/typescript-loader.js --eval 'require("./cli/main").main()' -- cli`;
  /** Inside the maintenance window, and long after the certificates are due. */
  const applyDue = `${cli} due prod --apply --at 2099-01-05T18:30:00Z`;

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod");
    addCleanup(() => project.remove());
    project.useFakeServers();
    project.editConfig((config) => {
      // This version has a warning.
      config["consul:version"] = "1.22.7";
      config["consul:cluster"] = { context: "fake" };
      config["consul:gate"] = { waitMinutes: 1 };
      for (const key of ["apps", "logins", "peers", "monitoring"]) Reflect.deleteProperty(config, `consul:${key}`);
    });

    const fakeNpm = `#!/bin/sh\nln -s '${join(programDir, "node_modules")}' node_modules\n`;
    writeFileSync(join(project.pathDir, "npm"), fakeNpm, { mode: 0o755 });
    writeFileSync(join(project.workDir, "package-lock.json"), "{}");
    writeFileSync(join(project.workDir, ".gitignore"), "node_modules\n");

    await project.expectSuccess("pulumi stack init prod");
    await project.expectSuccess(
      "pulumi config set --secret --path consul:alerts.webhookUrl https://example.com/first -s prod",
    );
    await project.expectSuccess(`git init --quiet && git add . && ${git} commit --quiet --message first`);
    firstUpdate = await project.expectSuccess(project.up);
  });

  afterEach(() => project.expectSuccess("git checkout --quiet ."));

  it("end the first update with its warnings", () => {
    match(firstUpdate, /warnings *: \[\n.*consul:version .* lacks the fixes[^]{0,600}\nResources:/);
  });

  it("tell the effect on servers and agents", async () => {
    project.editConfig((config) => {
      Object.assign(config["consul:servers"] as object, { instanceType: "ecs.g7.xlarge" });
      Object.assign(config["consul:agents"] as object, { priorityClassName: "high" });
    });
    const comment = await project.expectSuccess(`${cli} preview prod --live`);

    match(comment, /does\n\n- \*\*consul-1, consul-2, consul-3:\*\* the instance will stop and start \(instanceType/);
    match(comment, /stop and start .* one at a time, behind the quorum gate/);
    match(comment, /^- \*\*Agents:\*\* will restart on every node$/m);
  });

  it("name the next command if the servers' stack does not exist, or is empty", async () => {
    await project.expectSuccess("sed -i.bak 's/ackClusterId: .*/context: fake/' Pulumi.prod-agents.yaml && rm *.bak");

    for (const stack of ["prod-agents", "prod-servers"]) {
      await project.expectSuccess(`pulumi stack init ${stack}`);
      const output = await project.expectFailure(`${cli} preview prod-agents --live`);

      match(output, /which is not deployed\. Run `pulumi up -s organization\/consul\/prod-servers[^`]*` first/);
      doesNotMatch(output, /^ +at /m);
    }
  });

  it("renew certificates from the deployed commit, and retry after a failure at the first server", async () => {
    const listInstances = () => Object.values(readRegion(project.regionFile).instances);
    const oldDigests = listInstances().map(({ configDigest }) => configDigest);
    const listRenewed = () =>
      listInstances()
        .filter(({ configDigest }) => !oldDigests.includes(configDigest))
        .map(({ name }) => name);
    await setDaysLeft(project, /-cert$/, 59);

    // The provider tags an instance after its Consul has reloaded.
    failNextCall(project.regionFile, "AddTags", "InternalError");
    match(await project.expectFailure(applyDue), /`pulumi up` failed/);
    deepEqual(listRenewed(), ["consul-1"]);

    const { text } = await project.run(applyDue);
    match(text, /the scheduled renewal at \S+ failed: the schedule retries it/);
    match(text, /\*\*[^*]*consul-3:\*\* Consul will reload/);
    match(await project.expectSuccess("pulumi stack history -s prod"), /Message: Scheduled maintenance/);
    deepEqual(listRenewed(), ["consul-1", "consul-2", "consul-3"], text);
  });

  it("do not revert code or settings that were deployed without a commit", async () => {
    const addResource = `echo 'new (require("@pulumi/pulumi").ComponentResource)("a:b:C", "urgent");' >>index.ts`;
    await project.expectSuccess(`${addResource} && ${project.up} && git checkout --quiet .`);
    match(await project.expectFailure(applyDue), /the deployed resources differ from their commit: urgent\./);

    const setSecret = "pulumi config set -s prod --secret --path consul:alerts.webhookUrl https://example.com/second";
    await project.expectSuccess(`${setSecret} && ${project.up} && git checkout --quiet .`);
    match(await project.expectFailure(applyDue), /the deployed settings differ from their commit: consul:alerts\./);
  });
});
