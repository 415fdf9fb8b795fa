// Changes each property of an instance or a disk as in the console, deploys something unrelated, and runs `up` again.

import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { readResources, writeResource } from "../support/engine/alicloud/resources";
import { Properties } from "../support/engine/alicloud/schemas";
import { Project, requirePulumi } from "../support/engine/project";
import { drainLog, editInstance, FakeInstance, readRegion } from "../support/engine/region";
import { withoutExport } from "../support/engine/rejection";
import { formatStackInit } from "../support/engine/vault";
import { applyChange, Change } from "../support/program/setting-changes";
import { useCleanups } from "../support/runner/cleanup";
import { itWeekly } from "../support/runner/scope";

const stack = "prod-servers";
const preview = "pulumi preview --non-interactive";
const paidUntil = "2099-01-01T16:00Z";

interface Drift {
  readonly instance?: Partial<FakeInstance>;
  readonly disk?: Properties;
}

/** The provider reverts each of these on a stopped instance, or with a reboot. */
const offlineDrift: Readonly<Record<string, Partial<FakeInstance>>> = {
  instanceType: { properties: { instanceType: "ecs.g7.2xlarge" } },
  imageId: { properties: { imageId: "m-console" } },
  hostName: { properties: { hostName: "console" } },
  "vswitchId, privateIp": { address: "10.18.190.99", properties: { vswitchId: "vsw-console" } },
  keyName: { properties: { keyName: "console" } },
  enableHighDensityMode: { properties: { enableHighDensityMode: true } },
};

const onlineDrift: Drift = {
  instance: {
    tags: { owner: "finance" },
    roleName: "console",
    properties: {
      instanceName: "renamed",
      securityGroups: ["sg-console"],
      internetMaxBandwidthOut: 5,
      httpTokens: "optional",
      httpEndpoint: "disabled",
      deploymentSetId: "ds-console",
      maintenanceNotify: true,
    },
  },
  disk: {
    diskName: "renamed",
    description: "",
    tags: {},
    category: "cloud_auto",
    performanceLevel: "PL2",
    deleteWithInstance: true,
  },
};

/** No setting covers these. */
const unmanagedDrift = {
  instance: {
    properties: {
      description: "console",
      resourceGroupId: "rg-console",
      dedicatedHostId: "dh-console",
      maintenanceAction: "Stop",
      secondaryPrivateIps: ["10.18.190.41"],
      systemDiskPerformanceLevel: "PL2",
    },
  },
  disk: { paymentType: "Subscription", resourceGroupId: "rg-console" },
};

/** These cannot be reverted, so the settings have to follow. */
const lastingDrift: Readonly<Record<string, Drift & { error: RegExp; settings: Change }>> = {
  "a larger system disk": {
    instance: { properties: { systemDiskSize: 100 } },
    error: /InvalidDiskSize/,
    settings: { "servers.systemDisk.size": 100 },
  },
  "a larger data disk": { disk: { size: 500 }, error: /InvalidDiskSize/, settings: { "servers.dataDisk.size": 500 } },
  "another system disk category": {
    instance: { properties: { systemDiskCategory: "cloud_auto" } },
    error: /unable to replace/,
    settings: { "servers.nodes.1.systemDiskCategory": "cloud_auto" },
  },
};

describe("a change in the console", function () {
  this.timeout("15m");
  let project: Project;
  const defer = useCleanups();

  const change = (settings: Change) => project.editConfig((config) => applyChange(config, settings));
  const changeUnrelated = () => change({ logLevel: "warn", "servers.tags.cost": "shared" });
  const drainStops = () =>
    drainLog(project.regionFile).filter((event) => /: (stop|provider (stopped|rebooted))$/.test(event));

  /** Every test changes the second server. */
  function readServer(): { instance: FakeInstance; diskId: string; disk: Properties } {
    const instance = Object.values(readRegion(project.regionFile).instances)[1];
    ok(instance);
    const [diskId = ""] = instance.disks;
    return { instance, diskId, disk: readResources(project.regionFile)[diskId]?.properties ?? {} };
  }

  function drift({ instance = {}, disk = {} }: Drift): void {
    const before = readServer();
    const type = readResources(project.regionFile)[before.diskId]?.type ?? "";
    writeResource(project.regionFile, before.diskId, { type, properties: { ...before.disk, ...disk } });
    editInstance(project.regionFile, "consul-2", instance);
  }

  async function assertSettled(): Promise<void> {
    await project.expectSuccess(`${preview} --refresh --expect-no-changes`);
    for (const { name, status, configDigest, tags } of Object.values(readRegion(project.regionFile).instances)) {
      deepEqual({ status, configDigest }, { status: "Running", configDigest: tags["consul-config"] }, name);
    }
  }

  before(async function () {
    await requirePulumi(this);
    project = new Project(stack);
    defer(() => project.remove());
    project.useFakeServers();
    change({ "gate.waitMinutes": 1, "servers.keyName": "operators" });
    await project.expectSuccess(`${formatStackInit(stack)} && ${project.up}`);
    drainLog(project.regionFile);
    project.saveDeployment();
  });

  beforeEach(() => project.restoreDeployment());

  for (const flag of ["", "--refresh"]) {
    describe(flag ? "with a refresh" : "without a refresh", () => {
      const up = () => project.expectSuccess(`${project.up} ${flag}`);
      // test/engine/ecs-servers.test.ts shows that an update without a refresh records the drift too.
      const itWithFlag = flag ? it : itWeekly;

      for (const [inputs, instance] of Object.entries(offlineDrift)) {
        (inputs === "imageId" ? itWithFlag : itWeekly)(
          `is announced, and reverted behind the gate: ${inputs}`,
          async () => {
            drift({ instance });
            changeUnrelated();
            if (!flag) await up();

            const text = await project.expectSuccess(`${preview} ${flag}`);
            const [, announced = ""] = /consul-2: the instance will stop and start \((.*)\)/.exec(text) ?? [];
            for (const input of inputs.split(", ")) match(announced, new RegExp(input));

            await up();
            deepEqual(drainStops(), [inputs === "keyName" ? "consul-2: provider rebooted" : "consul-2: stop"]);
            await assertSettled();
          },
        );
      }

      itWithFlag("stops no instance while another server is down", async () => {
        for (const name of ["consul-1", "consul-2"]) {
          editInstance(project.regionFile, name, { properties: { instanceType: "ecs.g7.2xlarge" } });
        }
        changeUnrelated();
        if (!flag) await up();
        editInstance(project.regionFile, "consul-3", { status: "Stopped" });

        match(await project.expectFailure(`${project.up} ${flag}`), /consul-3 \(\S+\)(: the instance)? is Stopped/);
        deepEqual(drainStops(), []);
      });

      itWithFlag("is reverted while the instance runs, and stays if no setting covers it", async () => {
        drift(onlineDrift);
        drift(unmanagedDrift);
        changeUnrelated();
        await up();
        if (!flag) await up();

        const { instance, disk } = readServer();
        deepEqual(instance.properties, { ...instance.properties, ...unmanagedDrift.instance.properties });
        deepEqual(disk, { ...disk, ...unmanagedDrift.disk });
        deepEqual(drainStops(), []);
        await assertSettled();
      });

      for (const [name, { error, settings, ...changes }] of Object.entries(lastingDrift)) {
        (name === "a larger data disk" ? itWithFlag : itWeekly)(`is adopted in the settings: ${name}`, async () => {
          drift(changes);
          changeUnrelated();
          if (!flag) await up();
          match(await project.expectFailure(`${project.up} ${flag}`), error);

          change(settings);
          await up();

          deepEqual(drainStops(), []);
          await assertSettled();
        });
      }

      itWithFlag("keeps the renewal of a subscription", async () => {
        const renewals = [
          { status: "AutoRenewal", duration: 1, unit: "Week" },
          { status: "AutoRenewal", duration: 1, unit: "Year" },
          { status: "NotRenewal", duration: 0, unit: "Month" },
        ];
        for (const [i, renewal] of renewals.entries()) {
          editInstance(project.regionFile, `consul-${i + 1}`, { paidUntil, renewal });
        }
        changeUnrelated();
        await up();
        if (!flag) await up();

        deepEqual(
          Object.values(readRegion(project.regionFile).instances).map(({ renewal }) => renewal),
          renewals,
        );
        await assertSettled();
      });
    });
  }

  it("renews for the provider's longest period if the console has set a longer one", async () => {
    drift({ instance: { paidUntil, renewal: { status: "AutoRenewal", duration: 3, unit: "Year" } } });

    await project.expectSuccess(`${project.up} --refresh`);

    deepEqual(readServer().instance.renewal, { status: "AutoRenewal", duration: 12, unit: "Month" });
    await assertSettled();
  });

  it("keeps the renewal after servers.subscription is removed, also if the state cannot be exported", async () => {
    change({ "servers.subscription": { months: 12 } });
    await project.expectSuccess(project.up);

    change({ "servers.subscription": undefined });
    await project.expectSuccess(withoutExport(project, project.up));
    await project.expectSuccess(`${project.up} --refresh`);

    deepEqual(readServer().instance.renewal, { status: "AutoRenewal", duration: 12, unit: "Month" });

    drift({ instance: { paidUntil: undefined } });
    await project.expectSuccess(`${project.up} --refresh`);
    await assertSettled();
  });

  it("is needed to detach a key pair or a role, as the update that removes them says", async () => {
    change({ "servers.keyName": undefined, backups: undefined, "servers.protect": false });
    await project.expectSuccess("pulumi state unprotect --all --yes");

    for (const command of [preview, project.up]) {
      const text = await project.expectSuccess(command);
      match(text, /aliyun ecs DetachKeyPair --KeyPairName operators --InstanceIds '\["i-\w+","i-\w+","i-\w+"\]'/);
      match(text, /aliyun ecs DetachInstanceRamRole --RamRoleName consul-\S+ --InstanceIds/);
    }
    equal(readServer().instance.properties.keyName, "operators");
    deepEqual(drainStops(), []);

    doesNotMatch(await project.expectSuccess(`${preview} --refresh --expect-no-changes`), /Detach/);
  });
});
