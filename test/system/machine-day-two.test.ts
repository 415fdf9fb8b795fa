import { requirePulumi } from "../support/engine/project";
import { useCleanups } from "../support/runner/cleanup";
import { requireMachines } from "../support/system/machines-available";
import { startWriteLoad } from "../support/system/write-load";
import { DeployedServers } from "./machine-day-two/deployed-servers";
import { defineRebootTests } from "./machine-day-two/reboot";
import { defineRotateTests } from "./machine-day-two/rotate";
import { defineServerTests } from "./machine-day-two/server";

describe("day-two commands on instances, through the Pulumi engine and under write load", function () {
  this.timeout("30m").bail(true);
  const servers = new DeployedServers();
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    await requireMachines(this);

    await servers.deploy(defer);
    await startWriteLoad(servers.getServer());
  });

  describe("rotate", () => defineRotateTests(servers));
  describe("server restart --reboot", () => defineRebootTests(servers));
  describe("server and recover", () => defineServerTests(servers));
});
