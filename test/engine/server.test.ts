import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { readFileSync } from "fs";
import { refundSubscriptions } from "../support/alicloud/instances";
import { startFakeAlicloud } from "../support/alicloud/server";
import { Defer, useCleanups } from "../support/runner/cleanup";
import { openPage } from "../support/docs/page";
import { startInTerminal } from "../support/docs/shell";
import { buildServers, EcsProject, listNodes } from "../support/engine/ecs-project";
import { requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { readRegion, setInstanceStatus, updateRegion } from "../support/engine/region";
import { killCliAt } from "../support/local/local-project";
import { itWeekly } from "../support/runner/scope";

// The real engine and Automation API, with protected resources in a fake region.

const runbook = "docs/runbooks/server-down.md";

describe("server, on ECS", function () {
  this.timeout(1_200_000);
  let project: EcsProject;

  async function deployStackFile(defer: Defer, zones: string, overrides: object = {}): Promise<void> {
    project = new EcsProject();
    defer(() => project.remove());
    await project.deploy({ ...buildServers(zones), ...overrides });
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

    it("evicts no server whose subscription ECS does not refund", async () => {
      refundQuota = 5000;
      const settings = readFileSync(project.stackFile, "utf8");

      for (const args of [["remove", "consul-4", "consul-5"], move]) {
        const { status, stderr } = await project.runServerCommand(...args);
        equal(status, 1);
        match(stderr, /cannot end the subscription: .*QuotaExceed\.RufundVcpu.* unsubscribe in the console/);
      }

      doesNotMatch(project.drainChanges().join("\n"), /service\.sh|created|deleted/);
      equal(readFileSync(project.stackFile, "utf8"), settings);
    });

    it("removes two servers although it is killed during the update", async () => {
      await killCliAt(project, /prod: .*consul-1: /, "server", "remove", "consul-4", "consul-5", "--yes");
      match(
        await project.expectServerCommand("remove", "consul-4", "consul-5"),
        /^Resume the removal[^]*end the subscription of consul-4 and consul-5/,
      );

      const [snapshot = "", ...changes] = project.drainChanges();
      match(snapshot, /^consul-[123]: .* safety /);
      deepEqual(
        changes.slice(0, 2),
        [4, 5].map((n) => `consul-${n}: remote/instance/service.sh stop /opt/consul/left-cluster`),
      );
      deepEqual(changes.slice(2).sort(), ["consul-4: deleted", "consul-5: deleted"]);
      equal(readRegion(project.regionFile).minQuorum, 3);
      await project.expectDeployedAndProtected();
    });

    it("moves a server, which starts a new term", async () => {
      const { status, stdout, stderr } = await project.runServerCommand(...move);

      equal(status, 0, stdout + stderr);
      match(stderr, /consul-3: buying a 12-month subscription.* refund quota/);
      deepEqual(project.drainChanges().slice(2), ["consul-3: created", "consul-3: deleted"]);
      ok(readRegion(project.regionFile).instances[project.findInstanceId("consul-3")]?.paidUntil);
    });
  });

  describe("with three servers", () => {
    const defer = useCleanups();

    before(() => deployStackFile(defer, "hij"));

    it("changes nothing if another server is stopped, or the new placement is invalid", async () => {
      const move = ["replace", "consul-3", "--vswitch", "vsw-k", "--address", "10.16.190.99", "--zone"];
      setInstanceStatus(project.regionFile, project.findInstanceId("consul-1"), "Stopped");

      const blocked = await project.runServerCommand(...move, "cn-hangzhou-k");
      const invalid = await project.runServerCommand(...move, "cn-shanghai-k");
      setInstanceStatus(project.regionFile, project.findInstanceId("consul-1"), "Running");

      deepEqual([blocked.status, invalid.status], [1, 2]);
      match(blocked.stderr, /cannot move consul-3:\n {2}consul-1 \(\S+\) is Stopped: start it/);
      match(invalid.stderr, /servers\.nodes\[2\]\.zone/);
      deepEqual(project.drainChanges(), []);
    });

    it("does not evict a server that was converted to a subscription in the console", async () => {
      const id = project.findInstanceId("consul-3");
      const setPaidUntil = (paidUntil: string | undefined) =>
        updateRegion(project.regionFile, ({ instances }) => Object.assign(instances[id] ?? {}, { paidUntil }));

      setPaidUntil("2099-01-01T16:00Z");
      const placement = ["--vswitch", "vsw-k", "--address", "10.16.190.99", "--zone", "cn-hangzhou-k"];
      const { status, stderr } = await project.runServerCommand("replace", "consul-3", ...placement);
      setPaidUntil(undefined);

      equal(status, 2);
      match(stderr, /cannot delete consul-3 .* consul:servers\.subscription is not set/);
      deepEqual(project.drainChanges(), []);
    });

    itWeekly("moves a running server into a shared zone although it is killed during the first update", async () => {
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
      match(await project.expectServerCommand(...args), /^Resume the move/);

      deepEqual(project.listInstances(), ["consul-1 10.16.190.10", "consul-2 10.16.190.11", "consul-3 10.16.190.99"]);
      deepEqual(project.drainChanges().slice(2), ["consul-3: created", "consul-3: deleted"]);
      doesNotMatch(readFileSync(project.stackFile, "utf8"), /gate/);
      await project.expectDeployedAndProtected();
    });

    it(`recreates a deleted instance in place or in another zone, as in ${runbook}`, async () => {
      const page = openPage(runbook, { start: (script) => startInTerminal(project, script) });
      const deleteInstance = (id: string) =>
        updateRegion(project.regionFile, ({ instances }) => Reflect.deleteProperty(instances, id));
      project.envVars.PULUMI_SKIP_CONFIRMATIONS = "true";

      deleteInstance(project.findInstanceId("consul-2"));
      await page.run("pulumi up --refresh");
      deleteInstance(project.findInstanceId("consul-2"));
      await page.run("--zone", {
        placeholders: { ZONE: "cn-hangzhou-k", VSWITCH: "vsw-k", ADDRESS: "10.16.190.100" },
      });

      deepEqual(project.listInstances().slice(0, -1), ["consul-1 10.16.190.10", "consul-2 10.16.190.100"]);
      await project.expectDeployedAndProtected();
    });
  });

  describe("with the settings in a program", () => {
    const defer = useCleanups();
    const writeProgram = (servers: object, skip: readonly string[] = []): void => {
      const args = JSON.stringify({ environment: "prod", version: "2.1.1", servers, gate: { skip } });
      project.writeProgram(`new ConsulCluster("mine", ${args}, {}, transports);`);
    };

    before(async () => {
      project = new EcsProject();
      defer(() => project.remove());
      writeProgram(buildServers("hijhi"));
      await project.expectSuccess(`${formatStackInit("prod")} && ${project.up}`);
    });

    it("takes the servers out, and prints the edit that deletes them", async () => {
      const output = await project.expectServerCommand("remove", "consul-4", "consul-5");

      match(
        output,
        /ConsulCluster mine.*\n {2}remove servers\.nodes\[4\]\n {2}remove servers\.nodes\[3\]\n {2}Deploy prod/,
      );
      writeProgram(buildServers("hij"));
      await project.expectSuccess(project.up);
      equal(project.listInstances().length, 3);
    });

    it("prints the edits and the update that move a server", async () => {
      const placement = { zone: "cn-hangzhou-h", vswitchId: "vsw-h", address: "10.16.190.99" };
      const flags = ["--zone", placement.zone, "--vswitch", placement.vswitchId, "--address", placement.address];
      const output = await project.expectServerCommand("replace", "consul-3", ...flags);
      const servers = { ...buildServers("hij"), nodes: [...listNodes("hi"), { name: "consul-3", ...placement }] };

      match(output, /set servers\.nodes\[2\]\.zone to cn-hangzhou-h[^]*set gate\.skip to \[consul-3\]/);
      writeProgram(servers, ["consul-3"]);
      await project.expectSuccess(`${/Run `(pulumi up [^`]+)`/.exec(output)?.[1]} --yes --non-interactive`);
      writeProgram(servers);
      await project.expectSuccess(project.up);

      equal(project.listInstances().at(-1), "consul-3 10.16.190.99");
      await project.expectDeployedAndProtected();
    });
  });
});
