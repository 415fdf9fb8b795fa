import { deepEqual, match } from "assert/strict";
import { requirePulumi } from "../support/engine/project";
import { useCleanups } from "../support/runner/cleanup";
import { testedVersion } from "../support/runner/consul-binary";
import { describeBeforeRelease } from "../support/runner/scope";
import { createEcsStack, EcsStack } from "../support/system/ecs-stack";
import { requireMachines } from "../support/system/machines-available";
import { assertSettled, editSettings, listMachines } from "../support/system/stack-changes";
import { pickNewerVersion } from "../support/system/versions";
import { defineChangeWalk } from "./machine-revert/change-walk";

describe("a change that crashes Consul, on instances in prod", function () {
  this.timeout("20m").bail(true);
  const defer = useCleanups();
  let stack: EcsStack;

  before(async function () {
    await requirePulumi(this);
    await requireMachines(this);
    stack = await createEcsStack(defer);
  });

  it("fails a first deployment with Consul's error, and the corrected update starts all servers", async () => {
    const { project } = stack;
    const revert = editSettings(stack, { "servers.extraConfig.dns_config.unknown_key": true });
    match(await project.expectFailure(project.up), /has Consul in a restart loop \(.*invalid config key.*unknown_key/);

    revert();
    await project.expectSuccess(project.up);

    await assertSettled(stack);
  });

  it("stops at the first server with Consul's error, and a revert repairs that server and no other", async () => {
    const { project } = stack;
    const [, ...others] = listMachines(stack);
    const readPids = () => Promise.all(others.map((machine) => machine.run("systemctl show -p MainPID consul")));
    const pids = await readPids();

    const revert = editSettings(stack, { "servers.extraConfig.log_file": "/var/log/consul.log" });
    const error = await project.expectFailure(project.up);
    match(
      error,
      /failed to update consul-1 .*Consul exits .*\/var\/log\/consul.*read-only file system.*revert the change/,
    );

    revert();
    match(
      await project.expectSuccess(project.up),
      /consul-1 \(\S+\) is not running Consul, and has another configuration/,
    );

    await assertSettled(stack);
    deepEqual(await readPids(), pids);
  });

  describeBeforeRelease("and every other kind of change", () => defineChangeWalk(() => stack));
});

describeBeforeRelease("a first deployment whose Consul version has no download", function () {
  this.timeout("20m");
  const defer = useCleanups();

  it("fails with the download's error, and then accepts an earlier version", async function () {
    await requirePulumi(this);
    await requireMachines(this);
    const stack = await createEcsStack(defer);
    const { project } = stack;

    const revert = editSettings(stack, { version: pickNewerVersion(testedVersion), "gate.waitMinutes": 1 });
    match(await project.expectFailure(project.up), /consul-install: cannot fetch/);

    revert();
    match(await project.expectFailure("pulumi preview -s prod"), /cannot downgrade.*--skip-preview/);
    await project.expectSuccess(project.up);

    await assertSettled(stack);
  });
});
