import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { readResources } from "../support/engine/alicloud/resources";
import { Project, requirePulumi } from "../support/engine/project";
import { drainLog, editInstance, failNextCall, readRegion, updateRegion } from "../support/engine/region";
import { formatStackInit } from "../support/engine/vault";
import { readClusterArgs } from "../support/program/cluster-args";
import { applyChange, Change } from "../support/program/setting-changes";
import { useCleanups } from "../support/runner/cleanup";
import { itWeekly } from "../support/runner/scope";

const stack = "prod-servers";
const servers = ["consul-1", "consul-2", "consul-3"];
const preview = "pulumi preview --non-interactive";

describe("a call of the alicloud provider that fails", function () {
  this.timeout("15m");
  let project: Project;
  const defer = useCleanups();

  const change = (settings: Change) => project.editConfig((config) => applyChange(config, settings));
  const listInstances = () => Object.values(readRegion(project.regionFile).instances);
  const drainPowerEvents = () =>
    drainLog(project.regionFile).filter((event) => /: (stop|start|provider (stopped|started))$/.test(event));

  before(async function () {
    await requirePulumi(this);
    project = new Project(stack);
    defer(() => project.remove());
    project.useFakeServers();
    change({ "gate.waitMinutes": 1 });
    await project.expectSuccess(formatStackInit(stack));
    project.saveDeployment();
  });

  beforeEach(() => project.restoreDeployment());

  describe("halfway through a create", () => {
    async function failFirstUpdate(action: string): Promise<void> {
      failNextCall(project.regionFile, action, "InternalError");
      match(await project.expectFailure(project.up), new RegExp(`${action} Failed`));
    }

    async function assertComplete(): Promise<void> {
      const records = Object.values(readResources(project.regionFile));
      const list = (kind: string) => records.filter((record) => record?.type.endsWith(`:${kind}`));

      deepEqual(
        {
          instances: listInstances().length,
          disks: list("EcsDisk").length,
          groups: list("SecurityGroup").map((group) => group?.properties.innerAccessPolicy),
          buckets: list("Bucket").map((bucket) => bucket?.properties.versioning),
        },
        { instances: 3, disks: 3, groups: ["Drop"], buckets: [{ status: "Enabled" }] },
      );
      await project.expectSuccess(`${preview} --refresh --expect-no-changes`);
    }

    for (const [resource, action, protect] of [
      ["a protected bucket", "PutBucketVersioning", true],
      ["an unprotected bucket", "PutBucketVersioning", false],
      ["a protected disk", "DescribeDisks", true],
    ] as const) {
      (resource === "a protected bucket" ? it : itWeekly)(`names the command that completes ${resource}`, async () => {
        change({ environment: protect ? "prod" : "staging" });
        await failFirstUpdate(action);

        for (const retry of [preview, project.up]) {
          const text = await project.expectFailure(retry);
          match(text, /failed halfway through creating consul-\S+\. Run `pulumi up -s prod-servers --refresh /);
          doesNotMatch(text, /unprotect|unable to replace/);
        }

        await project.expectSuccess(`pulumi up -s ${stack} --refresh --yes --non-interactive`);
        await assertComplete();
      });
    }

    for (const [resource, action, protect] of [
      ["an instance", "DescribeInstances", true],
      ["the security group", "ModifySecurityGroupPolicy", true],
      ["an unprotected disk", "DescribeDisks", false],
    ] as const) {
      (resource === "an instance" ? it : itWeekly)(`resumes with a retry for ${resource}`, async () => {
        change({ environment: protect ? "prod" : "staging" });
        await failFirstUpdate(action);

        await project.expectSuccess(project.up);
        await assertComplete();
      });
    }
  });

  describe("halfway through an update", () => {
    const imageId = "ubuntu_24_04_x64_20G_alibase_20260615.vhd";

    before(async () => {
      project.restoreDeployment();
      await project.expectSuccess(project.up);
      drainLog(project.regionFile);
      project.saveDeployment();
    });

    it("changes every image after a refused one and its revert", async () => {
      updateRegion(project.regionFile, (region) => (region.unavailable = ["m-refused"]));
      change({ "servers.imageId": "m-refused" });
      match(await project.expectFailure(project.up), /InvalidImageId/);

      change({ "servers.imageId": imageId });
      await project.expectSuccess(project.up);
      deepEqual(drainPowerEvents(), ["consul-1: stop", "consul-1: start"]);

      change({ "servers.imageId": "m-good" });
      await project.expectSuccess(project.up);

      deepEqual(drainPowerEvents(), [
        ...["consul-1: stop", "consul-1: start"],
        ...servers.slice(1).flatMap((name) => [`${name}: stop`, `${name}: provider started`]),
      ]);
      for (const { properties, status } of listInstances()) {
        deepEqual({ imageId: properties.imageId, status }, { imageId: "m-good", status: "Running" });
      }
    });

    it("stops one server at a time for a refused image with --continue-on-error", async () => {
      updateRegion(project.regionFile, (region) => (region.unavailable = ["m-refused"]));
      change({ "servers.imageId": "m-refused" });

      match(await project.expectFailure(`${project.up} --continue-on-error`), /InvalidImageId/);

      const events = drainPowerEvents();
      ok(events.includes("consul-1: stop"), events.join());

      const stopped = new Set<string>();
      for (const event of events) {
        const [server = "", action = ""] = event.split(": ");
        if (action.includes("stop")) stopped.add(server);
        else stopped.delete(server);
        ok(stopped.size <= 1, `${[...stopped].join(" and ")} are stopped together`);
      }
    });

    itWeekly("starts the server after a refused image and its revert in a user's own program", async () => {
      const args = readClusterArgs(stack, project.workDir);
      const deployImage = (image: string) => {
        const withImage = { ...args, servers: { ...args.servers, imageId: image } };
        project.writeProgram(`new ConsulCluster("consul", ${JSON.stringify(withImage)}, {}, transports);`);
        return project.run(project.up);
      };
      const index = join(project.workDir, "index.ts");
      const standalone = readFileSync(index);
      updateRegion(project.regionFile, (region) => (region.unavailable = ["m-refused"]));

      try {
        match((await deployImage("m-refused")).text, /InvalidImageId/);
        const { status, text } = await deployImage(imageId);
        equal(status, 0, text);
      } finally {
        writeFileSync(index, standalone);
      }
      deepEqual(drainPowerEvents(), ["consul-1: stop", "consul-1: start"]);
    });

    it("passes the gate for the revert of a type that was applied before the start failed", async () => {
      failNextCall(project.regionFile, "StartInstance", "OperationDenied.NoStock");
      change({ "servers.instanceType": "ecs.g7.xlarge" });
      match(await project.expectFailure(project.up), /NoStock/);
      editInstance(project.regionFile, "consul-1", { status: "Running" });
      drainLog(project.regionFile);

      change({ "servers.instanceType": "ecs.g7.large" });
      match(await project.expectSuccess(preview), /consul-1: the instance will stop and start \(instanceType\)/);

      editInstance(project.regionFile, "consul-2", { status: "Stopped" });
      match(await project.expectFailure(project.up), /consul-2 \(\S+\) is Stopped/);
      deepEqual(drainPowerEvents(), []);

      editInstance(project.regionFile, "consul-2", { status: "Running" });
      await project.expectSuccess(project.up);
      deepEqual(drainPowerEvents(), ["consul-1: stop", "consul-1: provider started"]);
      equal(listInstances()[0]?.properties.instanceType, "ecs.g7.large");
    });
  });
});
