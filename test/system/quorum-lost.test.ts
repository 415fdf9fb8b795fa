import { equal, match, ok } from "assert/strict";
import { openPage } from "../support/docs/page";
import { startInTerminal } from "../support/docs/shell";
import { requirePulumi } from "../support/engine/project";
import { useCleanups } from "../support/runner/cleanup";
import { deployEcsStack, EcsStack } from "../support/system/ecs-stack";
import { requireMachines } from "../support/system/machines-available";
import { withManagementToken } from "../support/system/prod-servers";

// test/engine/quorum-lost.test.ts runs the steps that this incident skips.

describe("the runbook for lost quorum, as printed, on instances", function () {
  this.timeout("30m");
  const defer = useCleanups();
  let stack: EcsStack;

  const consul = (server: string, args: string): Promise<string> =>
    stack.getMachine(server).waitUntil(`${withManagementToken} consul ${args}`);

  before(async function () {
    await requirePulumi(this);
    await requireMachines(this);
    stack = await deployEcsStack(defer);
  });

  it("recovers all data after two servers have lost their disks", async () => {
    const page = openPage("docs/runbooks/quorum-lost.md", {
      start: (script) => startInTerminal(stack.project, script),
    });
    await consul("consul-1", "kv put config/orders kept");
    await consul("consul-1", "kv get -stale config/orders");
    await stack.deleteServer("consul-2");
    await stack.failDisk("consul-3");

    const status = await page.run("consul-alicloud status", { status: 1, retry: true });
    match(status.stdout, /consul-2 has no host/);
    match(status.stdout, /^- consul-3 /m);
    const log = await page.run("consul-alicloud logs", { placeholders: { SERVER: "consul-3" }, retry: true });
    match(log.stdout, /has no file system now/);
    await page.run("--stale");

    const { stdout: listing } = await page.run("stack export");
    const findId = (resource: string): string => {
      const id = new RegExp(`^${resource} (\\S+)$`, "m").exec(listing)?.[1];
      ok(id, listing);
      return id;
    };
    const getPlaceholders = (server: string): Record<string, string> => ({
      REGION: listing.split("\n")[0] ?? "",
      INSTANCE: findId(`consul-${server}`),
      DISK: findId(`consul-${server}-data`),
    });
    await page.run("DeleteInstance", { placeholders: getPlaceholders("consul-3") });
    await page.run("DeleteDisk", { placeholders: getPlaceholders("consul-3") });
    await page.repeat({ placeholders: getPlaceholders("consul-2") });

    const rejection = await stack.project.expectFailure(`${stack.project.up} --refresh`);
    match(rejection, /consul-2, consul-3 have no data disk, and no server reports a leader/);
    await page.run("consul-alicloud recover");

    await page.run("pulumi up", { heading: "7. Return to full size" });
    await page.run("pulumi preview", { retry: true });
    await page.run("snapshot save");

    for (const server of ["consul-1", "consul-2", "consul-3"]) {
      equal(await consul(server, "kv get -stale config/orders"), "kept\n");
    }
  });
});
