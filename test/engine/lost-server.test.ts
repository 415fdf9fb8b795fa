import { deepEqual, equal, match } from "assert/strict";
import { useCleanups } from "../support/runner/cleanup";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { drainLog, readRegion, updateRegion } from "../support/engine/region";

// Each test recovers the way an operator would, by following the error messages.

describe("a server whose instance was deleted outside Pulumi", function () {
  this.timeout(900_000);
  let project: Project;
  let region: string;
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod-servers");
    defer(() => project.remove());
    region = project.useFakeServers();
    project.editConfig((config) => (config["consul:gate"] = { waitMinutes: 1 }));
    await project.expectSuccess(formatStackInit("prod-servers"));
    await project.expectSuccess(project.up);
  });

  const setConfig = (path: string, value: string) =>
    project.expectSuccess(`pulumi config set -s prod-servers --path '${path}' '${value}'`);
  const findInstance = (name: string) =>
    Object.entries(readRegion(region).instances).find(([, instance]) => instance.name === name);
  /** Returns the changes to instances since the last call, without the scripts that ran. */
  const drainChanges = () => drainLog(region).filter((event) => !event.includes(".sh"));

  /** @param unavailable images and instance types that the region stops offering */
  function deleteInstance(name: string, ...unavailable: string[]): void {
    drainLog(region);
    updateRegion(region, (state) => {
      Reflect.deleteProperty(state.instances, findInstance(name)?.[0] ?? "");
      state.unavailable = unavailable;
    });
  }

  function readImageId(): string {
    let id = "";
    project.editConfig((config) => (id = (config["consul:servers"] as { imageId: string }).imageId));
    return id;
  }

  it("is recreated from another image if its own is unavailable, without restarting other servers", async () => {
    const [, { disks }] = findInstance("consul-3") ?? ["", { disks: [] }];
    deleteInstance("consul-3", readImageId());

    const text = await project.expectFailure(project.up);
    match(text, /consul-3 has no host: [^]*`pulumi up --refresh` recreates it/);
    match(text, /set an imageId or instanceType for consul-3/);

    await setConfig("consul:servers.nodes[2].imageId", "ubuntu_24_04_x64_20G_alibase_20261115.vhd");
    await project.expectSuccess(`${project.up} --refresh`);
    deepEqual(drainChanges(), ["consul-3: created"]);
    deepEqual(findInstance("consul-3")?.[1].disks, disks);
    await project.expectSuccess(`${project.up} --expect-no-changes`);
  });

  it("reports an unavailable instance type, and is recreated with another", async () => {
    deleteInstance("consul-2", "ecs.g7.large");

    match(
      await project.expectFailure(`${project.up} --refresh`),
      /instance type ecs\.g7\.large is unavailable in \S+\. Set another imageId or instanceType for consul-2/,
    );

    await setConfig("consul:servers.nodes[1].instanceType", "ecs.g8i.large");
    await project.expectSuccess(project.up);
    deepEqual(drainChanges(), ["consul-2: created"]);
  });

  it("is recreated first if the update changes every server", async () => {
    deleteInstance("consul-3");
    await project.expectSuccess("pulumi config rm -s prod-servers --path 'consul:servers.nodes[2].imageId'");
    await setConfig("consul:servers.imageId", "ubuntu_24_04_x64_20G_alibase_20261215.vhd");

    await project.expectSuccess(`${project.up} --refresh`);

    deepEqual(
      drainChanges().filter((event) => /created|started/.test(event)),
      ["consul-3: created", "consul-1: provider started", "consul-2: provider started"],
    );
  });

  it("is recreated in another zone once its disk is unprotected", async () => {
    deleteInstance("consul-3");
    await setConfig("consul:gate.skip[0]", "consul-3");
    const placement = {
      zone: "cn-shanghai-g",
      vswitchId: "vsw-other",
      vswitchCidr: "10.16.191.0/24",
      address: "10.16.191.70",
    };
    for (const [key, value] of Object.entries(placement)) await setConfig(`consul:servers.nodes[2].${key}`, value);

    match(await project.expectFailure(`${project.up} --refresh`), /consul-consul-3-data[^]*marked for protection/);

    const urns = await project.expectSuccess("pulumi stack -s prod-servers --show-urns");
    const urn = /urn:\S+::consul-consul-3-data/.exec(urns)?.[0] ?? "";
    await project.expectSuccess(`pulumi state unprotect -s prod-servers --yes '${urn}'`);
    await project.expectSuccess(`${project.up} --refresh`);
    equal(findInstance("consul-3")?.[1].address, "10.16.191.70");
  });
});
