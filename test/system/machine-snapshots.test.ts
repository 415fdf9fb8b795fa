import { useCleanups } from "../support/runner/cleanup";
import { BootedServers } from "../support/system/booted-servers";
import { requireMachines } from "../support/system/machines-available";
import { defineCommandTests } from "./machine-snapshots/command";
import { defineScheduleTests } from "./machine-snapshots/schedule";

describe("snapshots on machines", function () {
  this.timeout("15m").bail(true);
  const servers = new BootedServers();
  const defer = useCleanups();

  before(async function () {
    this.timeout("30m");
    await requireMachines(this);
    await servers.createNetwork(defer);

    servers.config["consul:backups"] = "{}";
    await servers.boot(512);
  });

  describe("the snapshot command", () => defineCommandTests(servers));
  describe("the schedule", () => defineScheduleTests(servers));
});
