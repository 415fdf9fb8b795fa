import { deepEqual, doesNotMatch, equal, match } from "assert/strict";
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { scheduledUpdateMessage } from "../../cli/pipeline/history";
import { programDir } from "../../cli/project/paths";
import { buildServers, EcsProject } from "../support/engine/ecs-project";
import { checkOutOrSkip, requirePulumi } from "../support/engine/project";
import { editInstance, failNextCall, readRegion, setInstanceStatus } from "../support/engine/region";
import {
  countNewDisks,
  deleteInstance,
  endOutage,
  expectMoved,
  expectMoveDuringOutage,
  listMoveArgs,
  newAddress,
  startOutage,
} from "../support/engine/zone-outage";
import { applyChange, Change } from "../support/program/setting-changes";
import { useCleanups } from "../support/runner/cleanup";
import { itWeekly } from "../support/runner/scope";

/** The last release whose state has a dependency from each server to the previous one. */
const chainedRelease = "99aaafc1";

describe("operations on one ECS server, by its position and its state", function () {
  this.timeout("20m");
  let project: EcsProject;

  const change = (settings: Change) => project.editConfig((config) => applyChange(config, settings));
  const stop = (server: string) => setInstanceStatus(project.regionFile, project.findInstanceId(server), "Stopped");

  async function move(server: string, zone?: string): Promise<void> {
    await project.expectServerCommand(...listMoveArgs(server, zone));
    await expectMoved(project, server);
  }

  /** Every test starts from the same deployment. */
  function useDeployment(zones: string, findSource?: (context: Mocha.Context) => string): void {
    const defer = useCleanups();
    let source: string;
    let settings: Buffer;

    before(async function () {
      await requirePulumi(this);
      source = findSource?.(this) ?? programDir;
      project = new EcsProject(source);
      defer(() => project.remove());
      await project.deploy(buildServers(zones));
      project.saveDeployment();
      settings = readFileSync(project.stackFile);
    });
    beforeEach(() => {
      project.restoreDeployment();
      project.loadProgram(source);
      // Loading a program deletes the saved copy of the stack file.
      writeFileSync(project.stackFile, settings);
    });
  }

  describe("with three servers", () => {
    useDeployment("hij");

    itWeekly("moves the middle server while it runs", () => move("consul-2"));

    itWeekly("moves the first server into the zone of another while it is stopped", () => {
      stop("consul-1");
      return move("consul-1", "i");
    });

    itWeekly(
      "moves the first server after its instance was deleted, although a refresh is throttled once",
      async () => {
        deleteInstance(project, "consul-1");
        failNextCall(project.regionFile, "DescribeInstanceAttribute", "Throttling");

        match((await project.runServerCommand(...listMoveArgs("consul-1"))).stderr, /Throttling/);
        await move("consul-1");
      },
    );

    for (const [server, rejected] of [
      ["consul-1", ["DeleteInstance"]],
      ["consul-3", ["DeleteInstance", "DetachDisk"]],
    ] as const) {
      itWeekly(`moves ${server} while ECS rejects ${rejected.join(" and ")}, also in a second run`, async () => {
        startOutage(project, server, [...rejected]);
        await expectMoveDuringOutage(project, server);
        await expectMoveDuringOutage(project, server);

        endOutage(project);
        await move(server);
      });
    }

    it("gives the disk of a lost server to an instance that replaces its instance in the same zone", async () => {
      const { disks } = readRegion(project.regionFile).instances[project.findInstanceId("consul-2")] ?? {};
      change({
        "servers.protect": false,
        "gate.skip": ["consul-2"],
        "servers.nodes.1.address": newAddress,
        "servers.nodes.1.systemDiskCategory": "cloud_auto",
      });

      await project.expectSuccess("pulumi preview --save-plan plan.json");
      await project.expectSuccess(`${project.up} --plan plan.json`);

      const instances = Object.values(readRegion(project.regionFile).instances);
      deepEqual(
        instances.filter(({ name }) => name === "consul-2").map(({ address, disks }) => ({ address, disks })),
        [{ address: newAddress, disks }],
      );
    });

    it("moves a failed server although the program has changed, but not if the settings have", async () => {
      const changeProgram = 'new (require("@pulumi/pulumi").Stash)("added-by-an-upgrade", { input: "" });\n';
      appendFileSync(join(project.workDir, "index.ts"), changeProgram);
      const whileRunning = await project.runServerCommand(...listMoveArgs("consul-2"));

      stop("consul-2");
      change({ logLevel: "debug" });
      const withNewSetting = await project.runServerCommand(...listMoveArgs("consul-2"));

      for (const { status, stderr } of [whileRunning, withNewSetting]) {
        equal(status, 2);
        match(stderr, /prod has changes that are not deployed/);
      }

      project.editConfig((config) => Reflect.deleteProperty(config, "consul:logLevel"));
      match(await project.expectServerCommand(...listMoveArgs("consul-2")), /also deploys any change of the program/);
      await expectMoved(project, "consul-2");
    });

    it("does not upgrade Consul with a move, although a scheduled update was the last one", async () => {
      await project.expectSuccess(`${project.up} --message '${scheduledUpdateMessage}'`);
      stop("consul-2");
      change({ version: "2.1.2" });
      project.drainChanges();

      const { status, stderr } = await project.runServerCommand(...listMoveArgs("consul-2"));

      equal(status, 2);
      match(stderr, /prod has changes that are not deployed/);
      deepEqual(project.drainChanges(), []);
    });

    it("restarts each running server", async () => {
      for (const server of ["consul-1", "consul-2", "consul-3"]) {
        await project.expectServerCommand("restart", server);

        const events = project.drainChanges().map((event) => event.replace(/ remote\S+| \/opt\S+/g, ""));
        deepEqual(events, [`${server}: stop`, `${server}: start`]);
      }
    });

    // test/local/server.test.ts replaces the data of a running server, which needs a real data directory.
    for (const command of ["restart", "replace"]) {
      it(`does not ${command} a server that is stopped or deleted`, async () => {
        stop("consul-1");
        deleteInstance(project, "consul-3");

        match((await project.runServerCommand(command, "consul-1")).stderr, /consul-1 .*Stopped.*server-down\.md/);
        match((await project.runServerCommand(command, "consul-3")).stderr, /consul-3 has no host.*server-down\.md/);
        deepEqual(project.drainChanges(), []);
      });
    }
  });

  describe("with five servers", () => {
    useDeployment("hijkl");

    const listServers = () => project.listInstances().map((instance) => instance.split(" ")[0]);

    itWeekly("removes the first server, which is stopped, and a middle one, which was deleted", async () => {
      stop("consul-1");
      deleteInstance(project, "consul-3");

      await project.expectServerCommand("remove", "consul-1", "consul-3");

      deepEqual(listServers(), ["consul-2", "consul-4", "consul-5"]);
      await project.expectDeployedAndProtected();
    });

    it("removes a middle server of a failed zone and the last one, and deletes them when the zone is back", async () => {
      startOutage(project, "consul-2");
      match((await project.runServerCommand("remove", "consul-2", "consul-5")).stderr, /DeleteInstance Failed/);

      endOutage(project);
      await project.expectServerCommand("remove", "consul-2", "consul-5");

      deepEqual(listServers(), ["consul-1", "consul-3", "consul-4"]);
      await project.expectDeployedAndProtected();
    });
  });

  describe(`after an upgrade from ${chainedRelease}, without an update in between`, () => {
    const defer = useCleanups();
    useDeployment("hij", (context) => {
      const directory = mkdtempSync(join(tmpdir(), "release-"));
      defer(() => rmSync(directory, { recursive: true, force: true }));
      return checkOutOrSkip(context, chainedRelease, directory);
    });

    async function failMoveAndUpgrade(server: string): Promise<void> {
      equal((await project.runServerCommand(...listMoveArgs(server))).status, 1);
      equal(project.listInstances().length, 4);
      project.drainChanges();
      project.loadProgram(programDir);
    }

    it("moves the first server during an outage", async () => {
      project.loadProgram(programDir);
      startOutage(project, "consul-1");
      await expectMoveDuringOutage(project, "consul-1");

      endOutage(project);
      await move("consul-1");
    });

    itWeekly("finishes a move of the middle server that has left the old instance", async () => {
      stop("consul-2");
      await failMoveAndUpgrade("consul-2");

      await move("consul-2");
      doesNotMatch(project.drainChanges().join("\n"), /created|service\.sh/);
    });

    itWeekly("gives the last server the disk that its move could not attach during an outage", async () => {
      startOutage(project, "consul-3");
      await failMoveAndUpgrade("consul-3");
      equal(countNewDisks(project), 0);

      await expectMoveDuringOutage(project, "consul-3");
      endOutage(project);
      await move("consul-3");
    });

    itWeekly("finishes that move after the old instance has rejoined", async () => {
      startOutage(project, "consul-3");
      await failMoveAndUpgrade("consul-3");
      endOutage(project);
      editInstance(project.regionFile, "consul-3", { status: "Running" });

      await move("consul-3");
    });
  });
});
