import { BootedServers } from "../support/system/booted-servers";
import { requireMachines } from "../support/system/machines-available";
import { defineCommandTests } from "./machine-snapshots/command";
import { defineScheduleTests } from "./machine-snapshots/schedule";

describe("snapshots on machines", function () {
  this.timeout("15m").bail(true);
  const servers = new BootedServers();

  before(async function () {
    this.timeout("30m");
    await requireMachines(this);
    await servers.createNetwork();

    servers.config["consul:backups"] = "{}";
    await servers.boot(512);
  });

  after(() => servers.destroy());

  describe("the snapshot command", () => defineCommandTests(servers));
  describe("the schedule", () => defineScheduleTests(servers));
});
