import { deepEqual, match, ok } from "assert/strict";
import { join } from "path";
import { parseView, probeQuorum, renderInstanceCommand } from "../../lib/consul/commands";
import { checkQuorum, formatBlocker } from "../../lib/consul/quorum";
import { readScript, stripComments } from "../../lib/consul/scripts";
import { decompressUserData } from "../../lib/instance/boothook";
import { checkOutOrSkip } from "../support/engine/project";
import { useCleanups } from "../support/runner/cleanup";
import { useTempDir } from "../support/runner/temp-dir";
import { BootedServers } from "../support/system/booted-servers";
import { requireMachines } from "../support/system/machines-available";
import { applyOnMachine } from "../support/system/prod-servers";

describe("a server whose new disk the script of 0.6.1 has rejected", () => {
  const directory = useTempDir();
  const defer = useCleanups();

  before(async function () {
    await requireMachines(this);
  });

  it("fails the gate at once with the reason, and starts with the current user data", async function () {
    const checkout = checkOutOrSkip(this, "502ee5d0", directory);
    const release = require(join(checkout, "lib/consul/scripts")) as { readScript: (path: string) => string };
    const servers = new BootedServers();
    await servers.createNetwork(defer);
    const [server] = (await servers.render()).servers;
    ok(server);

    const script = stripComments(readScript("host/server/disk.sh"));
    const userData = decompressUserData(server.userData).replace(script, () => release.readScript("instance/disk.sh"));
    const disk = await servers.network.createDisk({ ...server, size: 256 });
    const machine = await servers.network.createMachine({ ...server, userData, disk });
    await machine.boot({ wait: false });
    await machine.waitUntil("systemctl is-failed consul-disk.service", 180);

    const view = parseView(await machine.run("sh", { input: renderInstanceCommand(probeQuorum(1)) }));
    const result = checkQuorum([{ name: server.name, view }]);
    ok(!result.ok && result.final);
    match(result.reasons.map(formatBlocker).join(), /cannot use its data disk \(.* is not known to be empty/);

    deepEqual(await applyOnMachine(machine, server.userData, "reload"), { output: "restarted\n" });
    await machine.waitUntil("mountpoint /opt/consul && curl -sf http://127.0.0.1:8500/v1/status/leader", 180);
  });
});
