import { deepEqual, equal, match, notEqual, ok } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import {
  detachDisk,
  drainLog,
  editInstance,
  readRegion,
  setInstanceStatus,
  updateRegion,
} from "../support/engine/region";
import { eventually } from "../support/harness/health";
import { useCleanups } from "../support/runner/cleanup";
import { describeBeforeRelease, itWeekly } from "../support/runner/scope";

// Deploys prod-servers to a fake region. These tests cover the order in which the engine, the quorum gate's hooks and
// the provider change servers, and recovery from a killed `up`.

const preview = "pulumi preview -s prod-servers --non-interactive";
const servers = ["consul-1", "consul-2", "consul-3"];

describe("the prod-servers stack on ECS", function () {
  this.timeout(1_800_000); // mostly for the tests that kill and resume `up`
  let project: Project;
  const defer = useCleanups();
  let region: string;
  let upDurationMs = 0;

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod-servers");
    defer(() => project.remove());
    region = project.useFakeServers();
    project.editConfig((config) => (config["consul:gate"] = { waitMinutes: 1 }));
    await project.expectSuccess(formatStackInit("prod-servers"));
  });

  const setConfig = (path: string, value: string) =>
    project.expectSuccess(`pulumi config set -s prod-servers --path '${path}' ${value}`);
  /** Returns what happened to the instances since the last call, without the certificate and credential checks. */
  const drainEvents = () => drainLog(region).filter((event) => !/certificate\.sh|stale-credentials\.sh/.test(event));
  const findEntry = (name: string) =>
    Object.entries(readRegion(region).instances).find(([, instance]) => instance.name === name);
  const getId = (name: string) => findEntry(name)?.[0] ?? "";
  const getInstance = (name: string) => findEntry(name)?.[1];

  async function waitForInstance(name: string): Promise<void> {
    while (!getInstance(name)) await sleep(50);
  }

  function assertRunsDesiredConfig(name: string): void {
    const instance = getInstance(name);
    equal(instance?.configDigest, instance?.tags["consul-config"], name);
  }

  it("creates the instances one at a time, and a second `up` changes nothing", async () => {
    const startedAt = Date.now();
    await project.expectSuccess(project.up);
    upDurationMs = Date.now() - startedAt;
    deepEqual(
      drainEvents(),
      servers.map((name) => `${name}: created`),
    );

    await project.expectSuccess(`${project.up} --expect-no-changes`);
    deepEqual(drainEvents(), []);
  });

  it("has no changes after a refresh", async () => {
    await project.expectSuccess(`${preview} --refresh --expect-no-changes`);
    await project.expectSuccess(`${project.up} --refresh --expect-no-changes`);
    deepEqual(drainEvents(), []);
  });

  it("reloads one server at a time, and tags each after it runs the new configuration", async () => {
    await setConfig("consul:logLevel", "debug");
    const text = await project.expectSuccess(preview);
    for (const name of servers) match(text, new RegExp(`${name}: Consul will reload`));

    await project.expectSuccess(project.up);

    const steps = ["user data stored", "remote/instance/apply.sh", "provider updated tags"];
    const expectedPrefixes = servers.flatMap((name) => steps.map((step) => `${name}: ${step}`));
    const events = drainEvents();
    deepEqual(
      events.map((event, i) => event.slice(0, expectedPrefixes[i]?.length)),
      expectedPrefixes,
    );
    ok(events.filter((event) => event.includes("apply.sh")).every((event) => event.endsWith(" reload")));
  });

  it("changes the instance type one server at a time, and transfers leadership first", async () => {
    await setConfig("consul:servers.instanceType", "ecs.g7.xlarge");

    await project.expectSuccess(project.up);

    const events = drainEvents()
      .filter((event) => /: stop$|started|transfer-leadership/.test(event))
      .map((event) => event.replace(/id-of-/, ""));
    deepEqual(events, [
      "consul-2: remote/consul/transfer-leadership.sh consul-3",
      "consul-1: stop",
      "consul-1: provider started",
      "consul-2: stop",
      "consul-2: provider started",
      "consul-1: remote/consul/transfer-leadership.sh consul-2",
      "consul-3: stop",
      "consul-3: provider started",
    ]);
  });

  it("passes the gate before it reverts a resize in the console, which an unrelated update has recorded", async () => {
    for (const name of servers) editInstance(region, name, { properties: { instanceType: "ecs.g7.2xlarge" } });
    await setConfig("consul:servers.tags.cost", "shared");
    match(await project.expectSuccess(project.up), /consul-3: still different from the settings/);
    drainEvents();

    const text = await project.expectSuccess(preview);
    for (const name of servers) match(text, new RegExp(`${name}: the instance will stop and start \\(instanceType\\)`));

    await project.expectSuccess(project.up);
    deepEqual(
      drainEvents().filter((event) => /: (stop|provider (stopped|started))$/.test(event)),
      servers.flatMap((name) => [`${name}: stop`, `${name}: provider started`]),
    );
  });

  it("rejects a change that would replace an instance, already in the preview", async () => {
    await setConfig("consul:servers.nodes[0].zone", "cn-shanghai-g");

    match(await project.expectFailure(preview), /cannot change the zone, .* of consul-1: this would replace/);

    await setConfig("consul:servers.nodes[0].zone", "cn-shanghai-l");
    deepEqual(drainEvents(), []);
  });

  it("prints the command that starts a stopped instance, and continues if it is in gate.skip", async () => {
    setInstanceStatus(region, getId("consul-2"), "Stopped");
    await setConfig("consul:logLevel", "warn");
    const text = await project.expectFailure(project.up);
    match(text, new RegExp(`aliyun ecs StartInstance --InstanceId ${getId("consul-2")}`));

    await setConfig("consul:gate.skip[0]", "consul-2");
    match(await project.expectSuccess(project.up), /skipping health checks for consul-2/);
    ok(drainEvents().includes("consul-2: start"));

    await project.expectSuccess("pulumi config rm -s prod-servers --path consul:gate.skip");
    await project.expectSuccess(project.up);
    assertRunsDesiredConfig("consul-2");
    drainEvents();
  });

  it("recreates a deleted instance with its data disk, using the command from the error", async () => {
    const [disk] = getInstance("consul-2")?.disks ?? [];
    updateRegion(region, ({ instances }) => Reflect.deleteProperty(instances, getId("consul-2")));
    await setConfig("consul:logLevel", "info");
    match(await project.expectFailure(project.up), /consul-2 has no host: [^]*`pulumi up --refresh` recreates it/);

    await setConfig("consul:logLevel", "warn");
    await project.expectSuccess(`${project.up} --refresh`);

    deepEqual(getInstance("consul-2")?.disks, [disk]);
    await project.expectSuccess(`${project.up} --expect-no-changes`);
  });

  /** Does what the error of a failed `up` advises, and returns the last ECS action of that advice. */
  function followHint(text: string): string {
    const [, instanceId, diskId] = /StopInstance --InstanceId (\S+) [^]*DetachDisk .*--DiskId (\S+)/.exec(text) ?? [];
    if (instanceId !== undefined && diskId !== undefined) {
      setInstanceStatus(region, instanceId, "Stopped");
      detachDisk(region, diskId);
      return "DetachDisk";
    }

    const stoppedId = /StartInstance --InstanceId ([\w-]+)/.exec(text)?.[1];
    if (stoppedId !== undefined) {
      equal(readRegion(region).instances[stoppedId]?.disks.length, 1, "an instance must start with its data disk");
      setInstanceStatus(region, stoppedId, "Running");
      return "StartInstance";
    }

    const address = /An instance with \S+ IP address (\S+) already exists[^]*DeleteInstance/.exec(text)?.[1];
    ok(address !== undefined, text);
    updateRegion(region, ({ instances }) => {
      const [id = "", orphan] = Object.entries(instances).find(([, instance]) => instance.address === address) ?? [];
      deepEqual(orphan?.disks, [], "an orphaned instance must not have a data disk");
      Reflect.deleteProperty(instances, id);
    });
    return "DeleteInstance";
  }

  /**
   * Runs `up` until it succeeds, following the hint of each error.
   * @returns the repairs that were needed
   */
  async function resumeUpdate(): Promise<string[]> {
    await project.unlock();

    const repairs: string[] = [];
    for (;;) {
      const { status, text } = await project.run(project.up);
      if (status === 0) return repairs;

      ok(repairs.length < 3, text);
      repairs.push(followHint(text));
    }
  }

  it("resumes an update that was killed between two servers", async () => {
    const readDigests = () => servers.map((name) => getInstance(name)?.configDigest).join();
    const before = readDigests();
    await setConfig("consul:logLevel", "error");

    const hasStarted = eventually("no server is updated", () => notEqual(readDigests(), before), 600);
    notEqual((await project.run(project.up, hasStarted)).status, 0);

    deepEqual(await resumeUpdate(), []);
    for (const name of servers) assertRunsDesiredConfig(name);
  });

  itWeekly("resumes an update that was killed at any point", async () => {
    const kills = 6;
    for (let i = 1; i <= kills; i++) {
      await setConfig("consul:logLevel", i % 2 === 0 ? "warn" : "info");
      await project.run(project.up, sleep((upDurationMs * i) / kills));

      deepEqual(await resumeUpdate(), []);

      await project.expectSuccess(`${project.up} --expect-no-changes`);
      for (const name of servers) assertRunsDesiredConfig(name);
    }
  });

  it("leaves an instance that was converted in the console, and converts the others while they run", async () => {
    const listSubscriptions = () => servers.filter((name) => getInstance(name)?.paidUntil !== undefined);
    const renewal = { status: "AutoRenewal", duration: 3, unit: "Month" };
    editInstance(region, "consul-1", { paidUntil: "2099-01-01T16:00Z", renewal });

    await setConfig("consul:servers.tags.owner", "finance");
    match(await project.expectSuccess(`${project.up} --refresh`), /consul-1 remains a subscription instance/);
    deepEqual(listSubscriptions(), ["consul-1"]);
    deepEqual(getInstance("consul-1")?.renewal, renewal);
    drainEvents();

    await setConfig("consul:servers.subscription.months", "12");
    match(await project.expectSuccess(project.up), /consul-2: converting the instance to a 12-month subscription/);
    deepEqual(listSubscriptions(), servers);
    deepEqual(
      drainEvents().filter((event) => !event.includes("provider updated")),
      [],
    );
  });

  it("cannot be destroyed while it is protected", async () => {
    match(await project.expectFailure("pulumi destroy -s prod-servers --yes --non-interactive"), /is protected/);
    equal(Object.keys(readRegion(region).instances).length, 3);

    await project.expectSuccess("pulumi state unprotect --all --yes -s prod-servers");
    await project.expectSuccess("pulumi destroy -s prod-servers --yes --non-interactive");
    deepEqual(readRegion(region).instances, {});
  });

  describeBeforeRelease("recovers by following the error hints, if the first `up` is killed", () => {
    before(() => project.expectSuccess("pulumi config rm -s prod-servers --path consul:servers.subscription"));

    /** Starts and ends with an empty stack. Returns the repairs that were needed. */
    async function killFirstUpdate(waitForKill: () => Promise<unknown>): Promise<string[]> {
      await project.run(project.up, waitForKill());
      updateRegion(region, (state) => (state.holdsAttachments = false));
      const repairs = await resumeUpdate();

      await project.expectSuccess(`${project.up} --expect-no-changes`);
      deepEqual(
        Object.values(readRegion(region).instances).map(({ disks }) => disks.length),
        [1, 1, 1],
      );

      await project.expectSuccess("pulumi state unprotect --all --yes -s prod-servers");
      await project.expectSuccess(project.destroy);
      return repairs;
    }

    it("before it has recorded an attached disk", async () => {
      updateRegion(region, (state) => (state.holdsAttachments = true));
      const waitForDisk = () =>
        eventually("no disk is attached", () => equal(getInstance("consul-1")?.disks.length, 1), 600);

      deepEqual(await killFirstUpdate(waitForDisk), ["DetachDisk", "StartInstance"]);
    });

    itWeekly("before it has recorded an instance", async () => {
      deepEqual(await killFirstUpdate(() => waitForInstance("consul-2")), ["DeleteInstance"]);
    });

    itWeekly("at any other point", async () => {
      const parts = 8;
      for (let part = 1; part < parts; part++) await killFirstUpdate(() => sleep((upDurationMs * part) / parts));
    });
  });
});
