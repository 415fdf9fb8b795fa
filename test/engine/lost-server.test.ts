import { deepEqual, match, ok } from "assert/strict";
import { needPrograms, Project } from "../support/engine/project";
import { changeRegion, readRegion } from "../support/engine/region";

// The machine of a server is gone, by the real engine: people do what the messages say.

describe("a server whose machine is gone, by the real engine", function () {
  this.timeout(900_000);
  let project: Project;
  let region: string;

  before(async function () {
    needPrograms(this, "pulumi");
    project = new Project("prod-servers");
    region = project.playServers();
    project.edit((config) => (config["consul:gate"] = { waitMinutes: 1 }));
    await project.done("pulumi stack init prod-servers");
    await project.done(project.up);
  });

  after(() => (project as Project | undefined)?.remove());

  const set = (path: string, value: string) =>
    project.done(`pulumi config set -s prod-servers --path '${path}' '${value}'`);
  const machine = (name: string) => Object.entries(readRegion(region).machines).find(([, each]) => each.name === name);
  /** What was done to the machines since this was asked last, but for questions. */
  const happened = () => changeRegion(region, ({ log }) => log.splice(0)).filter((line) => !line.includes(".sh"));
  const lose = (name: string, ...gone: string[]) => {
    happened();
    changeRegion(region, (all) => {
      Reflect.deleteProperty(all.machines, machine(name)?.[0] ?? "");
      all.gone = gone;
    });
  };
  const refused = async (command: string, ...reasons: RegExp[]) => {
    const { status, text } = await project.run(command);
    ok(status !== 0, text);
    for (const reason of reasons) match(text, reason);
  };
  const image = () => {
    let id = "";
    project.edit((config) => (id = (config["consul:servers"] as { imageId: string }).imageId));
    return id;
  };

  it("is back after two `up` where the cloud has no more of its image either, and no other server restarts", async () => {
    const [, { disks }] = machine("consul-3") ?? ["", { disks: [] }];
    lose("consul-3", image());
    await refused(
      project.up,
      /consul-3 has no machine: [^]*`pulumi up --refresh` makes one/,
      /an imageId or instanceType of its own/,
    );
    await set("consul:servers.nodes[2].imageId", "ubuntu_24_04_x64_20G_alibase_20261115.vhd");
    await project.done(`${project.up} --refresh`);
    deepEqual(happened(), ["consul-3: made"]);
    deepEqual(machine("consul-3")?.[1].disks, disks);
    await project.done(`${project.up} --expect-no-changes`);
  });

  it("is told what the cloud has no more of, and gets another type", async () => {
    lose("consul-2", "ecs.g7.large");
    await refused(
      `${project.up} --refresh`,
      /no ecs\.g7\.large in \S+, for consul-2\. Give consul-2 an imageId or instanceType/,
    );
    await set("consul:servers.nodes[1].instanceType", "ecs.g8i.large");
    await project.done(project.up);
    deepEqual(happened(), ["consul-2: made"]);
  });

  it("is made before any other server changes, where all are to change", async () => {
    lose("consul-3");
    await project.done("pulumi config rm -s prod-servers --path 'consul:servers.nodes[2].imageId'");
    await set("consul:servers.imageId", "ubuntu_24_04_x64_20G_alibase_20261215.vhd");
    await project.done(`${project.up} --refresh`);
    deepEqual(
      happened().filter((line) => /made|stops/.test(line)),
      ["consul-3: made", "consul-1: the provider stops and starts it", "consul-2: the provider stops and starts it"],
    );
  });

  it("is no reason to let a healthy one go that gate.skip names", async () => {
    lose("consul-3");
    await set("consul:gate.skip[0]", "consul-1");
    await set("consul:servers.instanceType", "ecs.g7.xlarge");
    await refused(project.up, /consul-1 is healthy and cannot be spared: 1 of \d servers would be left/);
    deepEqual(happened(), []);
    await project.done("pulumi config rm -s prod-servers --path consul:gate.skip");
    await set("consul:servers.instanceType", "ecs.g7.large");
    await project.done(`${project.up} --refresh`);
  });

  it("names the servers that a run with --target has not updated", async () => {
    happened();
    await set("consul:servers.instanceType", "ecs.g7.xlarge");
    const text = await project.done(`${project.up} --target '**consul-consul-3'`);
    // consul-2 has a type of its own since it was lost.
    match(text, /consul-1: not updated by this run; `pulumi up` without --target does it/);
    await project.done(project.up);
  });

  it("comes back in another zone, once its disk may go", async () => {
    lose("consul-3");
    await set("consul:gate.skip[0]", "consul-3");
    for (const [key, value] of Object.entries({
      zone: "cn-shanghai-g",
      vswitchId: "vsw-other",
      vswitchCidr: "10.16.191.0/24",
      address: "10.16.191.70",
    })) {
      await set(`consul:servers.nodes[2].${key}`, value);
    }
    await refused(`${project.up} --refresh`, /consul-consul-3-data[^]*marked for protection/);
    const urns = await project.done("pulumi stack -s prod-servers --show-urns");
    const urn = /urn:\S+::consul-consul-3-data/.exec(urns)?.[0] ?? "";
    await project.done(`pulumi state unprotect -s prod-servers --yes '${urn}'`);
    await project.done(`${project.up} --refresh`);
    ok(machine("consul-3")?.[1].address === "10.16.191.70");
  });
});
