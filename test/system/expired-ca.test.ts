import { deepEqual, doesNotMatch, equal, match } from "assert/strict";
import { openPage, Page } from "../support/docs/page";
import { startInTerminal } from "../support/docs/shell";
import { serverPlacements } from "../support/e2e/cluster";
import { expireCa } from "../support/engine/certificates";
import { requirePulumi } from "../support/engine/project";
import { useCleanups } from "../support/runner/cleanup";
import { itWeekly } from "../support/runner/scope";
import { deployEcsStack, EcsStack } from "../support/system/ecs-stack";
import { Machine } from "../support/system/machine";
import { requireMachines } from "../support/system/machines-available";

const queryLeader = "curl -sf 127.0.0.1:8500/v1/status/leader";

describe("the runbook for an expired CA, as printed, on instances in prod", function () {
  this.timeout("20m").bail(true);
  const defer = useCleanups();
  let stack: EcsStack;
  let machines: Machine[];

  const readPids = (): Promise<string[]> =>
    Promise.all(machines.map((machine) => machine.run("systemctl show -p MainPID consul")));

  async function renew(): Promise<Page> {
    const shell = { start: (script: string) => startInTerminal(stack.project, script) };
    const page = openPage("docs/runbooks/certificate-expired.md", shell);

    const { stdout } = await page.run("consul-alicloud status", { status: 1 });
    match(stdout, /the certificate authority \d expired on \S+ run `pulumi up` to renew it/);
    doesNotMatch(stdout, /its disk|ports 8300/);
    // Without a leader, no server accepts a token, and `status` must still find each server's certificate.
    for (const { name } of serverPlacements) match(stdout, new RegExp(`^${name} .* \\d+ days`, "m"));

    await page.run("pulumi up");
    return page;
  }

  async function verify(page: Page): Promise<void> {
    await page.run("consul-alicloud status", { retry: true });
    await stack.project.expectSuccess("pulumi preview -s prod --expect-no-changes");

    for (const machine of machines) {
      await machine.run("cd /etc/consul.d && openssl verify -CAfile ca.pem server.pem");
      equal(await machine.run("grep -c BEGIN /etc/consul.d/ca.pem"), "1\n");
      equal(await machine.run("stat -c '%a %U:%G' /etc/consul.d/server-key.pem"), "640 root:consul\n");
    }
  }

  before(async function () {
    await requirePulumi(this);
    await requireMachines(this);

    stack = await deployEcsStack(defer);
    machines = serverPlacements.map(({ name }) => stack.getMachine(name));
  });

  itWeekly("renews and rotates it without a restart", async () => {
    await expireCa(stack.project);
    const pids = await readPids();

    const page = await renew();
    await page.run("rotate ca");

    await verify(page);
    deepEqual(await readPids(), pids);
  });

  it("brings back the leader if every server has rebooted since, and then applies a change that restarts them", async () => {
    await expireCa(stack.project);
    await Promise.all(machines.map((machine) => machine.shutdown()));
    // cloud-init would wait for a leader.
    for (const machine of machines) await machine.boot({ wait: false });
    for (const machine of machines) await machine.waitUntil(queryLeader, 180);
    await machines[0]?.waitUntil("journalctl -u consul | grep -q 'requestVote.*certificate has expired'", 180);
    for (const machine of machines) equal((await machine.run(queryLeader)).trim(), '""');
    stack.project.editConfig((config) => (config["consul:telemetryRetention"] = "4h"));

    await verify(await renew());
  });
});
