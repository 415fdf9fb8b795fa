import { deepEqual } from "assert/strict";
import { dirname } from "path";
import { programDir } from "../../cli/project/paths";
import { checkOutOrSkip, Project, requirePulumi } from "../support/engine/project";
import { withoutExport } from "../support/engine/rejection";
import { previewOperations } from "../support/engine/steps";
import { formatStackInit } from "../support/engine/vault";
import { readClusterArgs } from "../support/program/cluster-args";
import { useCleanupsPerTest } from "../support/runner/cleanup";
import { isWeeklyRun, itWeekly } from "../support/runner/scope";

const addresses = ["10.99.0.1", "10.99.0.2", "10.99.0.3"];

/** One resource for each kind that a guard reads, with a name that our own resources have or could have. */
const ownResources = `
import * as pulumi from "@pulumi/pulumi";

function createOwnResources(parent: pulumi.Resource | undefined, addresses: string[]) {
  const create = (type: string, name: string, inputs: object) =>
    new (pulumi.CustomResource as any)(type, name, inputs, { parent });
  const metadata = { name: "theirs", namespace: "theirs" };

  for (const [i, privateIp] of addresses.entries()) {
    const name = "consul-legacy-" + (i + 1);
    create("alicloud:ecs/instance:Instance", name, { instanceName: name, privateIp, tags: {} });
    create("alicloud:ecs/ecsDisk:EcsDisk", name + "-data", { diskName: name });
  }
  create("alicloud:ecs/securityGroup:SecurityGroup", "consul-sg-legacy", { vpcId: "vpc-theirs" });
  create("alicloud:ecs/securityGroupRule:SecurityGroupRule", "consul-nodes-gossip-tcp", { description: "theirs" });
  create("alicloud:ram/role:Role", "consul-backups-role-legacy", { roleName: "theirs" });
  create("kubernetes:core/v1:Secret", "consul-registry", { metadata });
  create("kubernetes:core/v1:ConfigMapPatch", "consul-dns-legacy", { metadata });
  create("kubernetes:apps/v1:DaemonSet", "consul-agent-legacy", { metadata });
  create("kubernetes:apps/v1:StatefulSet", "consul-server", { metadata });
  const spec = { accessModes: ["ReadWriteOnce"], storageClassName: "theirs" };
  create("kubernetes:core/v1:PersistentVolumeClaim", "consul-server-data-legacy", {
    metadata: { ...metadata, name: "their-data" },
    spec,
  });
  return create("kubernetes:core/v1:PersistentVolumeClaim", "consul-snapshots-volume-legacy", { metadata, spec });
}`;

describe("a program with resources of its own, named like the cluster's", function () {
  this.timeout(900_000);
  const defer = useCleanupsPerTest();

  before(function () {
    return requirePulumi(this);
  });

  /** @param parent an expression for the parent of the program's own resources */
  async function assertUpgradable(context: Mocha.Context, args: object, parent: string): Promise<void> {
    const project = new Project("prod-servers");
    defer(() => project.remove());
    // The export puts a reference to a resource into the state.
    const program = `${ownResources}
      const cluster = new ConsulCluster("consul", ${JSON.stringify(args)}, {}, transports);
      export const claim = createOwnResources(${parent}, ${JSON.stringify(addresses)});`;

    project.loadProgram(checkOutOrSkip(context, "5c2ef59b", dirname(project.workDir)));
    project.writeProgram(program);
    await project.expectSuccess(`${formatStackInit("prod-servers")} && ${project.up}`);

    project.loadProgram(programDir);
    project.writeProgram(program);
    const operations = Object.entries(await previewOperations(project));
    deepEqual(
      operations.filter(([name, steps]) => name.includes("legacy") && steps.some((step) => step !== "same")),
      [],
    );
    if (isWeeklyRun) await project.expectSuccess(withoutExport(project, project.up));
  }

  const common = {
    version: "2.1.1",
    cluster: { context: "test" },
    agents: { cache: { enabled: false } },
    imagePullSecrets: ["theirs"],
  };
  const existingServers = { ...common, environment: "dev", servers: { platform: "existing", addresses } };
  const parents = {
    "beside the cluster": "undefined",
    "as its children": "cluster",
    "in a component of its own": 'new pulumi.ComponentResource("consul:index:LegacyServers", "consul")',
  };

  for (const [place, parent] of Object.entries(parents)) {
    (parent === "undefined" ? it : itWeekly)(`upgrades from 0.3.0 with existing servers ${place}`, function () {
      return assertUpgradable(this, existingServers, parent);
    });
  }

  itWeekly("upgrades from 0.3.0 with servers on ECS", function () {
    const args = readClusterArgs("prod-servers");
    const servers = { ...args.servers, nodeSecurityGroupId: undefined, roleName: "theirs" };
    return assertUpgradable(this, { ...args, ...common, servers }, "cluster");
  });

  itWeekly("upgrades from 0.3.0 with server pods", function () {
    return assertUpgradable(this, { ...common, environment: "dev", servers: { platform: "kubernetes" } }, "undefined");
  });
});
