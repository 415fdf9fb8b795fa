import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { refundSubscriptions } from "../support/alicloud/instances";
import { startFakeAlicloud } from "../support/alicloud/server";
import { Defer, useCleanups } from "../support/runner/cleanup";
import { openPage } from "../support/docs/page";
import { enableCli, startInTerminal } from "../support/docs/shell";
import { formatFakeTransports, Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { drainLog, readRegion, setInstanceStatus, updateRegion } from "../support/engine/region";
import { CliResult, killCliAt, startCli } from "../support/local/local-project";
import { describeInFullRun, itInFullRun } from "../support/runner/scope";

// The real engine and Automation API, with protected resources in a fake region.

const runbook = "docs/runbooks/server-down.md";

/** One server for each zone. */
function listNodes(zones: string): object[] {
  return Array.from(zones, (zone, i) => ({
    name: `consul-${i + 1}`,
    zone: `cn-hangzhou-${zone}`,
    vswitchId: `vsw-${zone}`,
    address: `10.16.190.${10 + i}`,
  }));
}

function buildServers(zones: string): object {
  return {
    platform: "ecs",
    vpcId: "vpc-test",
    imageId: "ubuntu_24_04_x64_20G_alibase_20260615.vhd",
    instanceType: "ecs.g7.large",
    nodes: listNodes(zones),
    allowedCidrs: { nodes: ["10.16.0.0/16"] },
  };
}

function createProject(): Project {
  const project = new Project("prod");
  const file = join(project.workDir, "cli/main.ts");
  const original = readFileSync(file, "utf8");

  ok(original.includes("createServerCommand()"), "the CLI would call the real ECS API");
  writeFileSync(file, original.replace("createServerCommand()", `createServerCommand(${formatFakeTransports()}[0])`));
  writeFileSync(project.stackFile, "config:\n  alicloud:region: cn-hangzhou\n");
  return project;
}

describe("server, on ECS", function () {
  this.timeout(1_200_000);
  let project: Project;

  const run = (...args: string[]): Promise<CliResult> => startCli(project, "server", ...args, "--yes").result;
  const drainChanges = (): string[] =>
    drainLog(project.regionFile).filter((event) => /service|created|deleted|safety/.test(event));
  const listInstances = (): string[] =>
    Object.values(readRegion(project.regionFile).instances)
      .map(({ name, address }) => `${name} ${address}`)
      .sort();
  const findInstanceId = (server: string): string =>
    Object.entries(readRegion(project.regionFile).instances).find(([, { name }]) => name === server)?.[0] ?? "";

  async function expectSuccess(...args: string[]): Promise<string> {
    const { status, stdout, stderr } = await run(...args);
    equal(status, 0, stdout + stderr);
    return stdout;
  }

  async function expectDeployedAndProtected(): Promise<void> {
    await project.expectSuccess("pulumi preview --expect-no-changes --non-interactive");

    const state = JSON.parse(await project.expectSuccess("pulumi stack export 2>/dev/null")) as {
      deployment: { resources: { type: string; protect?: boolean }[] };
    };
    const stateful = state.deployment.resources.filter(({ type }) => /:(Instance|EcsDisk)$/.test(type));
    deepEqual(
      stateful.map(({ protect }) => protect),
      Array<boolean>(6).fill(true),
    );
  }

  async function deployStackFile(defer: Defer, zones: string, overrides: object = {}): Promise<void> {
    project = createProject();
    defer(() => project.remove());
    project.useFakeServers();
    enableCli(project.workDir);
    project.editConfig((config) =>
      Object.assign(config, {
        "consul:environment": "prod",
        "consul:servers": { ...buildServers(zones), ...overrides },
      }),
    );
    await project.expectSuccess(`${formatStackInit("prod")} && ${project.up}`);
    drainLog(project.regionFile);
  }

  before(function () {
    return requirePulumi(this);
  });

  describe("with five subscription servers", () => {
    const move = ["replace", "consul-3", "--vswitch", "vsw-k", "--address", "10.16.190.99", "--zone", "cn-hangzhou-k"];
    const defer = useCleanups();
    let refundQuota: number;

    before(async () => {
      await deployStackFile(defer, "hijhi", { subscription: { months: 12 } });
      const api = await startFakeAlicloud(undefined, {
        "ecs:ModifyInstanceChargeType": ({ InstanceIds = "" }) =>
          updateRegion(project.regionFile, ({ instances }) => {
            const selected = (JSON.parse(InstanceIds) as string[]).flatMap((id) => instances[id] ?? []);
            return refundSubscriptions(selected, refundQuota);
          }),
      });
      defer(() => api.stop());
      api.account.region = "cn-hangzhou";
      Object.assign(project.envVars, api.env);
    });
    beforeEach(() => (refundQuota = Infinity));

    itInFullRun("evicts no server whose subscription ECS does not refund", async () => {
      refundQuota = 5000;
      const settings = readFileSync(project.stackFile, "utf8");

      for (const args of [["remove", "consul-4", "consul-5"], move]) {
        const { status, stderr } = await run(...args);
        equal(status, 1);
        match(stderr, /cannot end the subscription: .*QuotaExceed\.RufundVcpu.* unsubscribe in the console/);
      }

      doesNotMatch(drainChanges().join("\n"), /service\.sh|created|deleted/);
      equal(readFileSync(project.stackFile, "utf8"), settings);
    });

    it("removes two servers although it is killed during the update", async () => {
      await killCliAt(project, /prod: .*consul-1: /, "server", "remove", "consul-4", "consul-5", "--yes");
      match(
        await expectSuccess("remove", "consul-4", "consul-5"),
        /^Resume the removal[^]*end the subscription of consul-4 and consul-5/,
      );

      const [snapshot = "", ...changes] = drainChanges();
      match(snapshot, /^consul-[123]: .* safety /);
      deepEqual(
        changes.slice(0, 2),
        [4, 5].map((n) => `consul-${n}: remote/instance/service.sh stop /opt/consul/left-cluster`),
      );
      deepEqual(changes.slice(2).sort(), ["consul-4: deleted", "consul-5: deleted"]);
      equal(readRegion(project.regionFile).minQuorum, 3);
      await expectDeployedAndProtected();
    });

    it("moves a server, which starts a new term", async () => {
      const { status, stdout, stderr } = await run(...move);

      equal(status, 0, stdout + stderr);
      match(stderr, /consul-3: buying a 12-month subscription.* refund quota/);
      deepEqual(drainChanges().slice(2), ["consul-3: created", "consul-3: deleted"]);
      ok(readRegion(project.regionFile).instances[findInstanceId("consul-3")]?.paidUntil);
    });
  });

  describeInFullRun("with three servers", () => {
    const defer = useCleanups();

    before(() => deployStackFile(defer, "hij"));

    it("changes nothing if another server is stopped, or the new placement is invalid", async () => {
      const move = ["replace", "consul-3", "--vswitch", "vsw-k", "--address", "10.16.190.99", "--zone"];
      setInstanceStatus(project.regionFile, findInstanceId("consul-1"), "Stopped");

      const blocked = await run(...move, "cn-hangzhou-k");
      const invalid = await run(...move, "cn-shanghai-k");
      setInstanceStatus(project.regionFile, findInstanceId("consul-1"), "Running");

      deepEqual([blocked.status, invalid.status], [1, 2]);
      match(blocked.stderr, /cannot move consul-3:\n {2}consul-1 \(\S+\) is Stopped: start it/);
      match(invalid.stderr, /servers\.nodes\[2\]\.zone/);
      deepEqual(drainChanges(), []);
    });

    it("does not evict a server that was converted to a subscription in the console", async () => {
      const id = findInstanceId("consul-3");
      const setPaidUntil = (paidUntil: string | undefined) =>
        updateRegion(project.regionFile, ({ instances }) => Object.assign(instances[id] ?? {}, { paidUntil }));

      setPaidUntil("2099-01-01T16:00Z");
      const placement = ["--vswitch", "vsw-k", "--address", "10.16.190.99", "--zone", "cn-hangzhou-k"];
      const { status, stderr } = await run("replace", "consul-3", ...placement);
      setPaidUntil(undefined);

      equal(status, 2);
      match(stderr, /cannot delete consul-3 .* consul:servers\.subscription is not set/);
      deepEqual(drainChanges(), []);
    });

    it("moves a running server into a shared zone although it is killed during the first update", async () => {
      const args = [
        "replace",
        "consul-3",
        "--zone",
        "cn-hangzhou-h",
        "--vswitch",
        "vsw-h",
        "--address",
        "10.16.190.99",
      ];

      await killCliAt(project, /prod: .*Updating/, "server", ...args, "--yes");
      match(await expectSuccess(...args), /^Resume the move/);

      deepEqual(listInstances(), ["consul-1 10.16.190.10", "consul-2 10.16.190.11", "consul-3 10.16.190.99"]);
      deepEqual(drainChanges().slice(2), ["consul-3: created", "consul-3: deleted"]);
      doesNotMatch(readFileSync(project.stackFile, "utf8"), /gate/);
      await expectDeployedAndProtected();
    });

    it(`recreates a deleted instance in place or in another zone, as in ${runbook}`, async () => {
      const page = openPage(runbook, { start: (script) => startInTerminal(project, script) });
      const deleteInstance = (id: string) =>
        updateRegion(project.regionFile, ({ instances }) => Reflect.deleteProperty(instances, id));
      project.envVars.PULUMI_SKIP_CONFIRMATIONS = "true";

      deleteInstance(findInstanceId("consul-2"));
      await page.run("pulumi up --refresh");
      deleteInstance(findInstanceId("consul-2"));
      await page.run("--zone", {
        placeholders: { ZONE: "cn-hangzhou-k", VSWITCH: "vsw-k", ADDRESS: "10.16.190.100" },
      });

      deepEqual(listInstances().slice(0, -1), ["consul-1 10.16.190.10", "consul-2 10.16.190.100"]);
      await expectDeployedAndProtected();
    });
  });

  describeInFullRun("with the settings in a program", () => {
    const defer = useCleanups();
    const writeProgram = (servers: object, skip: readonly string[] = []): void => {
      const args = JSON.stringify({ environment: "prod", servers, gate: { skip } });
      project.writeProgram(`new ConsulCluster("mine", ${args}, {}, transports);`);
    };

    before(async () => {
      project = createProject();
      defer(() => project.remove());
      writeProgram(buildServers("hijhi"));
      await project.expectSuccess(`${formatStackInit("prod")} && ${project.up}`);
    });

    it("takes the servers out, and prints the edit that deletes them", async () => {
      const output = await expectSuccess("remove", "consul-4", "consul-5");

      match(
        output,
        /ConsulCluster mine.*\n {2}remove servers\.nodes\[4\]\n {2}remove servers\.nodes\[3\]\n {2}Deploy prod/,
      );
      writeProgram(buildServers("hij"));
      await project.expectSuccess(project.up);
      equal(listInstances().length, 3);
    });

    it("prints the edits and the update that move a server", async () => {
      const placement = { zone: "cn-hangzhou-h", vswitchId: "vsw-h", address: "10.16.190.99" };
      const flags = ["--zone", placement.zone, "--vswitch", placement.vswitchId, "--address", placement.address];
      const output = await expectSuccess("replace", "consul-3", ...flags);
      const servers = { ...buildServers("hij"), nodes: [...listNodes("hi"), { name: "consul-3", ...placement }] };

      match(output, /set servers\.nodes\[2\]\.zone to cn-hangzhou-h[^]*set gate\.skip to \[consul-3\]/);
      writeProgram(servers, ["consul-3"]);
      await project.expectSuccess(`${/Run `(pulumi up [^`]+)`/.exec(output)?.[1]} --yes --non-interactive`);
      writeProgram(servers);
      await project.expectSuccess(project.up);

      equal(listInstances().at(-1), "consul-3 10.16.190.99");
      await expectDeployedAndProtected();
    });
  });
});
