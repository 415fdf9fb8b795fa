import { LocalWorkspace } from "@pulumi/pulumi/automation";
import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { readFileSync } from "fs";
import { createFakePodTransport } from "../../cli/offline/fake-cloud";
import { ConsulCluster } from "../../stacks/component";
import { useCleanups } from "../support/runner/cleanup";
import { readClusterArgs } from "../support/program/cluster-args";
import { formatFakeTransports, Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { drainLog, readRegion, RegionCloud, setInstanceStatus } from "../support/engine/region";

describe("ConsulCluster in a user's program, with a fake cloud", function () {
  this.timeout(900_000);
  let project: Project;
  let region: string;
  let args: Record<string, unknown> & { servers: { nodes: Record<string, unknown>[] } };
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod-servers");
    defer(() => project.remove());
    region = project.useFakeServers();
    args = { ...readClusterArgs("prod-servers", project.workDir), gate: { waitMinutes: 1 } };
    project.editConfig((config) => (config["consul:gate"] = args.gate));
    await project.expectSuccess(formatStackInit("prod-servers"));
  });

  const renderCluster = (name: string, overrides: object = {}) =>
    `new ConsulCluster("${name}", ${JSON.stringify({ ...args, ...overrides })}, {}, transports);`;
  const listInstanceIds = () => Object.keys(readRegion(region).instances);

  function runCli(...argv: string[]): ReturnType<Project["run"]> {
    const code = `
      const [cloud] = ${formatFakeTransports()};
      require("./cli/framework/command").runCliAndExit(require("./cli/main").createProgram(), [
        require("./cli/commands/due/command").dueCommand,
        require("./cli/commands/rotate/command").createRotateCommand(cloud),
        require("./cli/commands/server/command").createServerCommand(cloud),
        require("./cli/commands/snapshot/command").createSnapshotCommand({ cloud }),
        require("./cli/commands/status/command").createStatusCommand(cloud),
      ]);`;
    return project.run(`node --require ./lib/typescript-loader.js -e '${code}' consul-alicloud ${argv.join(" ")}`);
  }

  /** Runs a command that must succeed on the second cluster, and returns its output. */
  async function runOnSecond(...argv: string[]): Promise<string> {
    const { status, text } = await runCli(...argv, "--stack", "prod-servers", "--component", "second");
    equal(status, 0, text);
    return text;
  }

  it("adopts a stack that a clone deployed, without changing any resource", async () => {
    await project.expectSuccess(project.up);
    const idsBefore = listInstanceIds();
    equal(idsBefore.length, 3);

    project.writeProgram(renderCluster("consul"));
    const preview = await project.expectSuccess("pulumi preview -s prod-servers --non-interactive");
    match(preview, /\+ 1 to create\n\s+- 1 to delete\n/);
    match(preview, /- +consul:index:\w+ consul-outputs delete/);
    doesNotMatch(preview, /to (update|replace)/);

    drainLog(region);
    await project.expectSuccess(project.up);
    await project.expectSuccess(`${project.up} --expect-no-changes`);
    deepEqual(listInstanceIds(), idsBefore);
    deepEqual(
      drainLog(region).filter((event) => !event.includes("stale-credentials.sh")),
      [],
    );
  });

  it("blocks an update at the quorum gate while a server is stopped", async () => {
    const [id = ""] = listInstanceIds();
    setInstanceStatus(region, id, "Stopped");
    project.writeProgram(renderCluster("consul", { logLevel: "debug" }));

    match(await project.expectFailure(project.up), new RegExp(`aliyun ecs StartInstance --InstanceId ${id}`));

    setInstanceStatus(region, id, "Running");
  });

  it("deploys a second cluster into a VPC that the same program creates", async () => {
    const nodes = args.servers.nodes.map((node, i) => ({
      ...node,
      address: `10.19.0.${10 + 32 * i}`,
      vswitchCidr: undefined,
    }));
    const secondArgs = JSON.stringify({ ...args, datacenter: "second", backups: undefined });
    project.writeProgram(`
import * as alicloud from "@pulumi/alicloud/vpc";
${renderCluster("consul", { logLevel: "debug" })}
const vpc = new alicloud.Network("vpc", { cidrBlock: "10.19.0.0/16" });
const nodes = ${JSON.stringify(nodes)}.map((node: any, i: number) => ({
  ...node,
  vswitchId: new alicloud.Switch("vsw-" + i, { vpcId: vpc.id, cidrBlock: "10.19.0." + 32 * i + "/27", zoneId: node.zone }).id,
}));
const args = ${secondArgs};
const servers = { ...args.servers, vpcId: vpc.id, nodes };
export const { retryJoin } = new ConsulCluster("second", { ...args, servers }, {}, transports);
`);

    await project.expectSuccess(project.up);

    await project.expectSuccess(`${project.up} --expect-no-changes`);
    equal(listInstanceIds().length, 6);
    match(await project.expectSuccess("pulumi stack output retryJoin -s prod-servers"), /10\.19\.0\.42/);
  });

  it("selects a cluster with --component in `status` and `due`", async () => {
    // The settings are in the program now, so the commands must not depend on the stack file.
    project.editConfig((config) => {
      for (const key of Object.keys(config)) if (key.startsWith("consul:")) Reflect.deleteProperty(config, key);
    });

    const ambiguous = await runCli("status", "prod-servers");
    equal(ambiguous.status, 2);
    match(
      ambiguous.text,
      /^status: prod-servers has multiple clusters \(consul, second\): select one, such as --component consul$/m,
    );

    // Without a stack name, `status` uses the selected stack.
    const { text } = await runCli("status", "--component", "second");
    match(text, /^prod-servers, second \(datacenter second\): /);
    match(text, /^consul-3 +i-[0-9a-f]+ +Running +(voter|leader) /m);

    const due = await runCli("due", "prod-servers", "--component", "second");
    match(due.text, /^prod-servers: nothing is due$/m);
  });

  it("lists the snapshots of the selected cluster", async () => {
    drainLog(region);

    match(await runOnSecond("snapshot", "list"), /no snapshot/i);
    equal(drainLog(region).filter((event) => event.includes("files.sh list")).length, 3);
  });

  it("prints the edits of a rotation, because the settings are in the program", async () => {
    const before = readFileSync(project.stackFile, "utf8");

    const text = await runOnSecond("rotate", "gossip", "--yes");

    match(text, /the settings are arguments of the ConsulCluster second\.[^]*gossip\.alsoAccepted/);
    equal(readFileSync(project.stackFile, "utf8"), before);
  });

  it("restarts a server of the selected cluster, whatever the state of the other", async () => {
    const [otherClustersServer = ""] = listInstanceIds();
    setInstanceStatus(region, otherClustersServer, "Stopped");
    drainLog(region);

    await runOnSecond("server", "restart", "consul-2", "--yes");

    match(drainLog(region).join("\n"), /^consul-2: .*service\.sh/m);
  });

  it("deploys through the Automation API, and a second `up` changes nothing", async () => {
    const otherProject = new Project("prod-servers");
    try {
      const transports = {
        cloud: new RegionCloud(otherProject.useFakeServers()),
        pods: (count: number) => createFakePodTransport(count, ""),
      };
      const { backups, ...argsWithoutBackups } = args;
      ok(backups);
      const program = () => {
        const { retryJoin } = new ConsulCluster("consul", argsWithoutBackups as never, {}, transports);
        return Promise.resolve({ retryJoin });
      };
      const stack = await LocalWorkspace.createOrSelectStack(
        { projectName: "consul", stackName: "automated", program },
        { envVars: otherProject.envVars },
      );
      await stack.setConfig("alicloud:region", { value: "cn-shanghai" });

      const { outputs } = await stack.up();

      equal((outputs.retryJoin?.value as string[]).length, 3);
      await stack.up({ expectNoChanges: true });
    } finally {
      otherProject.remove();
    }
  });
});
