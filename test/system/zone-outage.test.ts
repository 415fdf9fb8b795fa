import { deepEqual, match, ok } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { bundledProgramEntry } from "../../cli/project/bundled-program";
import { programDir } from "../../cli/project/paths";
import { parseBlocks } from "../support/docs/page";
import { startInTerminal } from "../support/docs/shell";
import { region } from "../support/e2e/account";
import { replaceWithTarball } from "../support/e2e/stacks";
import { Project, requirePulumi } from "../support/engine/project";
import { readRegion, updateRegion } from "../support/engine/region";
import { eventually } from "../support/harness/health";
import { useCleanups } from "../support/runner/cleanup";
import { isWeeklyRun } from "../support/runner/scope";
import { requireMachines } from "../support/system/machines-available";
import { checkThreeHealthyVoters } from "../support/system/prod-servers";
import { assertNoWriteLost, startWriteLoad } from "../support/system/write-load";
import { DeployedServers } from "./machine-day-two/deployed-servers";

/** Longer than the 30 s between two full exchanges of the gossip state. */
const gossipExchangeMs = 45_000;

const moves = [
  { server: "consul-1", witness: "consul-2", from: "a", to: "d", address: "10.18.190.11", returns: "rebooted" },
  { server: "consul-2", witness: "consul-3", from: "b", to: "a", address: "10.18.191.11", returns: "reconnected" },
  { server: "consul-3", witness: "consul-1", from: "c", to: "a", address: "10.18.192.11", returns: "rebooted" },
] as const;

async function installPackage(project: Project): Promise<void> {
  await replaceWithTarball(project);
  await project.expectSuccess("npm init --yes && npm install ./consul-alicloud-*.tgz");

  const projectFile = "name: consul\nruntime: { name: nodejs, options: { typescript: false } }\nmain: consul.cjs\n";
  writeFileSync(join(project.workDir, "Pulumi.yaml"), projectFile);
  writeFileSync(join(project.workDir, "consul.cjs"), bundledProgramEntry);
}

function readMoveCommand(placeholders: Readonly<Record<string, string>>): string {
  const blocks = parseBlocks(readFileSync(join(programDir, "docs/runbooks/server-down.md"), "utf8"));
  const block = blocks.find(({ heading }) => heading === "Zone outage");
  ok(block);
  return Object.entries(placeholders).reduce((script, [name, value]) => script.replace(name, value), block.script);
}

describe("the runbook's zone outage, from the tarball and under write load", function () {
  this.timeout("30m").bail(true);
  const servers = new DeployedServers();
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    await requireMachines(this);
    await servers.deploy(defer, "prod", installPackage);
  });

  for (const { server, witness, from, to, address, returns } of isWeeklyRun ? moves : moves.slice(0, 1)) {
    it(`moves ${server}, whose old instance does no harm when it is ${returns}`, async () => {
      const { project, ecs, network, getServer } = servers;
      const consul = (args: string) => servers.consul(args, witness);
      // Name, ID, address, state and vote, but not the commit index.
      const listPeers = async () =>
        (await consul("operator raft list-peers")).match(/^consul-.* (true|false) /gm)?.sort() ?? [];
      const command = readMoveCommand({
        "consul-2": server,
        ZONE: region + to,
        VSWITCH: `vsw-${to}`,
        ADDRESS: address,
      });
      await startWriteLoad(getServer(witness));

      const old = getServer(server);
      if (returns === "rebooted") await old.powerOff();
      await old.setConnected(false);
      const outage = { zone: region + from, actions: ["DeleteInstance", "DetachDisk"] };
      updateRegion(project.regionFile, (state) => (state.outage = outage));
      ecs.unreachable.add(old.address);

      // The next instance with this name boots on the new machine.
      const machine = await network.createMachine({ name: `moved-${server}`, address });
      ecs.machines[ecs.machines.indexOf(old)] = { ...machine, name: server };
      await eventually(`${server} is still alive`, async () =>
        match(await consul("members"), new RegExp(`^${server} .* failed `, "m")),
      );

      match((await startInTerminal(project, command).result).stderr, /DeleteInstance Failed/);
      await getServer(witness).waitUntil(checkThreeHealthyVoters, 300);
      const peers = await listPeers();
      match(peers.join("\n"), new RegExp(`^${server} .* ${address}:8300 .* true `, "m"));

      updateRegion(project.regionFile, (state) => (state.outage = undefined));
      ecs.unreachable.delete(old.address);
      await old.setConnected(true);
      if (returns === "rebooted") await old.boot({ wait: false });
      await old.waitUntil("journalctl -u consul | grep 'Conflicting address'", 300);
      await sleep(gossipExchangeMs);

      deepEqual(await listPeers(), peers);
      await getServer(witness).run(checkThreeHealthyVoters);

      const { stdout, stderr } = await startInTerminal(project, command).result;
      match(stdout, new RegExp(`^Moved ${server} `, "m"), stdout + stderr);
      await old.powerOff();

      const instances = Object.values(readRegion(project.regionFile).instances);
      deepEqual(
        instances.filter(({ name }) => name === server).map((instance) => instance.address),
        [address],
      );
      await eventually("not healthy", () => project.expectSuccess("npx consul-alicloud status prod"), 240);
      await assertNoWriteLost(getServer(witness), consul);
      await project.expectSuccess("pulumi preview --expect-no-changes --non-interactive");
    });
  }
});
