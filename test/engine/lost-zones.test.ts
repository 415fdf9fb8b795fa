import { deepEqual, match } from "assert/strict";
import { writeResource } from "../support/engine/alicloud/resources";
import { buildServers, EcsProject, listNodes } from "../support/engine/ecs-project";
import { requirePulumi } from "../support/engine/project";
import { readRegion, setInstanceStatus } from "../support/engine/region";
import { deleteInstance } from "../support/engine/zone-outage";
import { useCleanups } from "../support/runner/cleanup";

// Step 7 of docs/runbooks/quorum-lost.md. The fake region reports the running servers as the only voters, as Consul
// does after `recover`.

describe("one survivor, while the zones of the other servers stay down", function () {
  this.timeout("15m").bail(true);
  const lostServers = ["consul-2", "consul-3"];
  const refresh = "pulumi refresh --yes --non-interactive";
  const upWithPreview = "pulumi up --refresh --yes --non-interactive";
  const rejection = /no longer names most of the deployed servers/;
  const defer = useCleanups();
  let project: EcsProject;

  before(async function () {
    await requirePulumi(this);
    project = new EcsProject();
    defer(() => project.remove());
    await project.deploy(buildServers("hij"));

    const [survivor, , , ...replacements] = listNodes("hijkl");
    const servers = { ...buildServers("hij"), nodes: [survivor, ...replacements] };
    project.editConfig((config) => (config["consul:servers"] = servers));
  });

  // The tests share a stack and depend on their order.

  it("gets no peers with new names while the lost disks exist", async () => {
    for (const server of lostServers) setInstanceStatus(project.regionFile, project.findInstanceId(server), "Stopped");
    await project.expectSuccess(refresh);

    match(await project.expectFailure(upWithPreview), rejection);
    deepEqual(project.drainChanges(), []);
  });

  it("gets them once the disks are deleted and the state is refreshed", async () => {
    for (const server of lostServers) {
      const [disk = ""] = readRegion(project.regionFile).instances[project.findInstanceId(server)]?.disks ?? [];
      deleteInstance(project, server);
      writeResource(project.regionFile, disk, undefined);
    }

    match(await project.expectFailure(upWithPreview), rejection);
    await project.expectSuccess(`${refresh} && ${upWithPreview}`);

    deepEqual(project.listInstances(), ["consul-1 10.16.190.10", "consul-4 10.16.190.13", "consul-5 10.16.190.14"]);
    await project.expectDeployedAndProtected();
  });
});
