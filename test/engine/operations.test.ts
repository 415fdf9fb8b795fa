// Pulumi's other ways to run the program: saved plans, and refreshes and destroys that run it.

import { Stash } from "@pulumi/pulumi";
import { LocalWorkspace } from "@pulumi/pulumi/automation";
import { deepEqual, doesNotMatch, equal, match, notEqual } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { createFakePodTransport } from "../../cli/offline/fake-cloud";
import { ConsulCluster } from "../../stacks/component";
import { Project, requirePulumi } from "../support/engine/project";
import { drainLog, editInstance, readRegion, RegionCloud, updateRegion } from "../support/engine/region";
import { formatStackInit } from "../support/engine/vault";
import { readClusterArgs } from "../support/program/cluster-args";
import { applyChange, Change } from "../support/program/setting-changes";
import { useCleanups } from "../support/runner/cleanup";
import { describeWeekly, itWeekly } from "../support/runner/scope";

const unattended = "--yes --skip-preview --non-interactive";

describe("Pulumi's other operations", function () {
  this.timeout("20m");
  const defer = useCleanups();
  let project: Project;

  before(function () {
    return requirePulumi(this);
  });

  async function createProject(stack: string, settings: Change = {}): Promise<void> {
    const created = new Project(stack);
    defer(() => created.remove());

    project = created;
    project.useFakeServers();
    change({ "gate.waitMinutes": 1, ...settings });
    await project.expectSuccess(formatStackInit(stack));
  }

  const change = (settings: Change) => project.editConfig((config) => applyChange(config, settings));
  const getLastScreen = (text: string) => text.trimEnd().split("\n").slice(-24).join("\n");
  const readOutputs = () => project.expectSuccess("pulumi stack output --json --show-secrets");
  const listInstances = () => Object.values(readRegion(project.regionFile).instances);

  function deleteInstance(name: string): void {
    updateRegion(project.regionFile, ({ instances }) => {
      const [id = ""] = Object.entries(instances).find(([, instance]) => instance.name === name) ?? [];
      Reflect.deleteProperty(instances, id);
    });
  }

  /** Returns what `work` did to the instances, including the commands that it ran on them. */
  async function record(work: () => Promise<unknown>): Promise<string[]> {
    drainLog(project.regionFile);
    await work();
    return drainLog(project.regionFile);
  }

  const recordCommand = (command: string) => record(() => project.expectSuccess(command));

  async function applyPlan(flags = ""): Promise<string> {
    await project.expectSuccess(`pulumi preview --save-plan plan.json ${flags}`);
    return project.expectSuccess(`${project.up} --plan plan.json ${flags}`);
  }

  describe("on ECS servers with agents", () => {
    let firstUpdate: string;

    before(async () => {
      await createProject("staging", { cluster: { context: "fake" } });
      firstUpdate = await applyPlan();
    });

    it("ends the first update with the command that tests it", () => {
      match(getLastScreen(firstUpdate), /npx consul-alicloud verify staging/);
    });

    it("applies a saved plan without changes on the next day", async () => {
      const clock = join(project.workDir, "tomorrow.js");
      const shift = "constructor(...args) { super(...(args.length ? args : [Date.now() + 86400000])); }";
      writeFileSync(clock, `Date = class extends Date { ${shift} };`);

      await project.expectSuccess("pulumi preview --save-plan plan.json");
      const before = await readOutputs();
      await project.expectSuccess(`NODE_OPTIONS="$NODE_OPTIONS --require ${clock}" ${project.up} --plan plan.json`);
      notEqual(await readOutputs(), before, "daysLeft has not changed");
    });

    it("applies a saved plan that restarts the servers", async () => {
      change({ "servers.instanceType": "ecs.g7.xlarge" });
      const events = await record(applyPlan);

      equal(events.filter((event) => event.endsWith(": stop")).length, 3);
    });

    it("ends a rejected update with the reason", async () => {
      const text = await project.expectFailure(`${project.up} --config consul:datacenter=other`);
      change({ datacenter: "aly-consul-staging" });

      match(getLastScreen(text), /a cluster cannot be renamed/);
      match(getLastScreen(text), /nothing was changed/);
      doesNotMatch(text, /managementToken/);
    });

    it("applies a rotation and a change with --strict and --parallel 1", async () => {
      change({ "gossip.alsoAccepted": [2], "tokens.agentGeneration": 2, "certificates.serverDays": 300 });
      await project.expectSuccess("pulumi up --strict --yes --parallel 1");
    });

    itWeekly("recreates a lost server from a saved plan, and with --refresh --run-program", async () => {
      deleteInstance("consul-2");
      await project.expectSuccess("pulumi preview --refresh --save-plan plan.json");
      await project.expectSuccess("pulumi up --refresh --plan plan.json --yes");
      equal(listInstances().length, 3);

      deleteInstance("consul-3");
      await project.expectSuccess(`${project.up} --refresh --run-program`);
      deepEqual(
        listInstances().map(({ disks }) => disks.length),
        [1, 1, 1],
      );
    });

    it("repairs drift in `up --refresh --run-program`", async () => {
      editInstance(project.regionFile, "consul-1", { configDigest: "drifted" });
      const events = await recordCommand(`${project.up} --refresh --run-program --message refresh`);

      match(events.join("\n"), /consul-1: remote\/instance\/apply\.sh/);
    });

    it("changes no server in `refresh --run-program`, and exports no setting that is not deployed", async () => {
      const before = await readOutputs();
      editInstance(project.regionFile, "consul-1", { configDigest: "drifted" });
      change({ "certificates.caAlsoTrusted": [2], "gossip.lifetimeDays": 100, apps: [{ name: "new" }] });

      deepEqual(await recordCommand("pulumi --cwd . --yes --skip-preview refresh --run-program"), []);
      equal(await readOutputs(), before);
    });

    itWeekly("needs no healthy server for a refresh, however it is told to run the program", async () => {
      editInstance(project.regionFile, "consul-2", { status: "Stopped" });

      deepEqual(await recordCommand('PULUMI_RUN_PROGRAM=true "$(command -v pulumi)" refresh --yes'), []);
    });

    it("needs no healthy server for `destroy --run-program`", async () => {
      editInstance(project.regionFile, "consul-2", { status: "Stopped" });
      const events = await recordCommand(`${project.destroy} --run-program`);

      deepEqual(events.sort(), ["consul-1: deleted", "consul-2: deleted", "consul-3: deleted"]);
    });

    itWeekly("refreshes and destroys a stack whose first update failed", async () => {
      updateRegion(project.regionFile, (region) => (region.unavailable = ["ecs.g7.xlarge"]));
      match(getLastScreen(await project.expectFailure(project.up)), /NoStock/);

      await project.expectSuccess(`pulumi refresh --run-program ${unattended}`);
      deepEqual(JSON.parse(await readOutputs()), {});
      await project.expectSuccess(`pulumi down --refresh --run-program ${unattended}`);
      await project.expectSuccess(`pulumi refresh --run-program ${unattended}`);
    });
  });

  describeWeekly("on server pods", () => {
    before(() => createProject("dev", { "cluster.context": "fake" }));

    it("applies the plans of the first update, of a restart and of a reload", async () => {
      for (const settings of [{}, { raftMultiplier: 2 }, { "gossip.alsoAccepted": [2] }]) {
        change(settings);
        await applyPlan();
      }
    });

    it("refreshes and destroys with settings that are not deployed", async () => {
      const before = await readOutputs();
      change({ "certificates.caAlsoTrusted": [2], "tokens.agentGeneration": 2 });

      await project.expectSuccess(`pulumi refresh --run-program ${unattended}`);
      equal(await readOutputs(), before);
      await project.expectSuccess(`${project.destroy} --run-program`);
    });
  });

  describe("on a component in an inline program", () => {
    before(() => createProject("staging-servers"));

    it("changes no server and no output in a refresh, and destroys unhealthy servers", async () => {
      let args = { ...readClusterArgs("staging-servers", project.workDir), gate: { waitMinutes: 1 } } as object;
      const transports = { cloud: new RegionCloud(project.regionFile), pods: () => createFakePodTransport(0, "") };
      let hasNewDependency = false;
      const program = () => {
        const dependsOn = hasNewDependency ? [new Stash("network", { input: "" })] : [];
        const { gossipKeys, expiry } = new ConsulCluster("consul", args as never, { dependsOn }, transports);
        return Promise.resolve({ gossipKeys, expiry });
      };
      const options = { projectName: "consul", stackName: "inline", program };
      const stack = await LocalWorkspace.createStack(options, { envVars: project.envVars });
      await stack.setConfig("alicloud:region", { value: "cn-hangzhou" });
      const { outputs } = await stack.up();

      editInstance(project.regionFile, "consul-1", { configDigest: "drifted" });
      args = { ...args, gossip: { alsoAccepted: [2], lifetimeDays: 100 } };
      for (hasNewDependency of [false, true]) {
        deepEqual(await record(() => stack.refresh({ runProgram: true })), []);
        deepEqual(await stack.outputs(), outputs);
      }

      editInstance(project.regionFile, "consul-2", { status: "Stopped" });
      await stack.destroy({ runProgram: true });
      deepEqual(listInstances(), []);
    });
  });
});
