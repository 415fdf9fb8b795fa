import { LocalWorkspace } from "@pulumi/pulumi/automation";
import { doesNotMatch, equal, match, ok } from "assert/strict";
import { join } from "path";
import { createFakePodTransport } from "../../cli/mocks/fake-cloud";
import { ConsulCluster } from "../../stacks/component";
import { clusterArgs } from "../support/cluster-args";
import { needPrograms, Project } from "../support/engine/project";
import { changeRegion, readRegion, RegionCloud } from "../support/engine/region";

// ConsulCluster in programs of somebody's own, by the real engine. The cloud is played.

describe("a program that makes clusters, by the real engine", function () {
  this.timeout(900_000);
  let project: Project;
  let file: string;
  let args: Record<string, unknown> & { servers: { nodes: Record<string, unknown>[] } };

  before(async function () {
    needPrograms(this, "pulumi");
    project = new Project("prod-servers");
    file = project.playServers();
    args = { ...clusterArgs("prod-servers", project.workDir), gate: { waitMinutes: 1 } };
    project.edit((settings) => (settings["consul:gate"] = args.gate));
    await project.done("pulumi stack init prod-servers");
  });

  after(() => (project as Project | undefined)?.remove());

  const cluster = (name: string, change: object = {}) =>
    `new ConsulCluster("${name}", ${JSON.stringify({ ...args, ...change })}, {}, ways);`;
  const machines = () => Object.entries(readRegion(file).machines);

  it("takes over the stack of this program's own, and changes nothing of it", async () => {
    await project.done(project.up);
    const before = machines().map(([id]) => id);
    equal(before.length, 3);
    project.write(cluster("consul"));
    const text = await project.done("pulumi preview -s prod-servers --non-interactive");
    match(text, /\+ 1 to create\n\s+\d+ unchanged/);
    doesNotMatch(text, /to (update|replace|delete)/);
    changeRegion(file, ({ log }) => log.splice(0));
    await project.done(project.up);
    await project.done(`${project.up} --expect-no-changes`);
    equal(
      machines()
        .map(([id]) => id)
        .join(),
      before.join(),
    );
    equal(
      readRegion(file)
        .log.filter((line) => !line.includes("stale-credentials.sh"))
        .join("\n"),
      "",
    );
  });

  it("asks the gate, which refuses while a server is stopped", async () => {
    const [id = ""] = machines().map(([each]) => each);
    const turn = (status: "Stopped" | "Running") =>
      changeRegion(file, ({ machines: all }) => void Object.assign(all[id] ?? {}, { status }));
    turn("Stopped");
    project.write(cluster("consul", { logLevel: "debug" }));
    const { status, text } = await project.run(project.up);
    ok(status !== 0);
    match(text, new RegExp(`aliyun ecs StartInstance --InstanceId ${id}`));
    turn("Running");
    await project.done(project.up);
  });

  it("has a second cluster beside it, in a VPC that the program makes", async () => {
    const nodes = args.servers.nodes.map((node, i) => ({
      ...node,
      address: `10.19.0.${10 + 32 * i}`,
      vswitchCidr: undefined,
    }));
    const second = JSON.stringify({ ...args, datacenter: "second", backups: undefined });
    project.write(`
import * as alicloud from "@pulumi/alicloud/vpc";
${cluster("consul", { logLevel: "debug" })}
const vpc = new alicloud.Network("vpc", { cidrBlock: "10.19.0.0/16" });
const nodes = ${JSON.stringify(nodes)}.map((node: any, i: number) => ({
  ...node,
  vswitchId: new alicloud.Switch("vsw-" + i, { vpcId: vpc.id, cidrBlock: "10.19.0." + 32 * i + "/27", zoneId: node.zone }).id,
}));
const args = ${second};
export const { retryJoin } = new ConsulCluster("second", { ...args, servers: { ...args.servers, vpcId: vpc.id, nodes } }, {}, ways);
`);
    await project.done(project.up);
    await project.done(`${project.up} --expect-no-changes`);
    equal(machines().length, 6);
    match(await project.done("pulumi stack output retryJoin -s prod-servers"), /10\.19\.0\.42/);
  });

  it("is asked for its status and for what is due, each cluster by its name", async () => {
    const played = `require(${JSON.stringify(join(__dirname, "../support/engine/region"))}).played()[0]`;
    const ask = (task: string, ...words: string[]) => {
      const code = `require("./local/command").runAlone(${task}, ${JSON.stringify(words)})`;
      return project.run(`node --require ./lib/typescript-loader.js -e '${code}'`);
    };
    const status = (...words: string[]) => ask(`require("./operate/status").statusTask(${played})`, ...words);
    // Its settings are in its program: what is left in the stack's file is of no use.
    project.edit((settings) => {
      for (const key of Object.keys(settings)) if (key.startsWith("consul:")) Reflect.deleteProperty(settings, key);
    });
    const unnamed = await status("prod-servers");
    equal(unnamed.status, 2);
    match(
      unnamed.text,
      /^status: prod-servers has several clusters, consul, second: name one with --component consul$/m,
    );
    // Without a name, the stack that is selected.
    const { text } = await status("--component", "second");
    match(text, /^prod-servers, second \(datacenter second\): /);
    match(text, /^consul-3 +i-[0-9a-f]+ +Running +(voter|leader) /m);
    const due = await ask('require("./operate/due").task', "prod-servers", "--component", "second");
    match(due.text, /^prod-servers: nothing is due$/m);
  });

  it("comes up by the Automation API, and has nothing to do after that", async () => {
    const other = new Project("prod-servers");
    try {
      const ways = {
        cloud: new RegionCloud(other.playServers()),
        pods: (count: number) => createFakePodTransport(count, ""),
      };
      const { backups, ...own } = args;
      ok(backups);
      const program = () =>
        Promise.resolve({ retryJoin: new ConsulCluster("consul", own as never, {}, ways).retryJoin });
      const stack = await LocalWorkspace.createOrSelectStack(
        { projectName: "consul", stackName: "automated", program },
        { envVars: other.envVars },
      );
      await stack.setConfig("alicloud:region", { value: "cn-shanghai" });
      const { outputs } = await stack.up();
      equal((outputs.retryJoin?.value as string[]).length, 3);
      await stack.up({ expectNoChanges: true });
    } finally {
      other.remove();
    }
  });
});
