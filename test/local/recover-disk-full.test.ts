import { doesNotMatch, equal, match } from "assert/strict";
import { execFileSync } from "child_process";
import { randomBytes } from "crypto";
import { rmSync, symlinkSync, writeFileSync } from "fs";
import { join } from "path";
import { connectToSupervisor } from "../../cli/local-cluster/control";
import { shellQuote } from "../../lib/util/escape";
import { eventually } from "../support/harness/health";
import { LocalProject, startCli, startLocalProject } from "../support/local/local-project";
import { createSmallDisk, skipWithoutSmallDisks } from "../support/local/small-disk";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { useTempDir } from "../support/runner/temp-dir";

describe("recover, on a disk that fills during the replay", function () {
  this.timeout(600_000);
  const value = randomBytes(150_000).toString("hex");
  const directory = useTempDir();
  const defer = useCleanups();
  const freeBytesFile = join(directory, "free-bytes");
  let local: LocalProject;
  let filler: string;

  /** Fills the disk just before Consul replays a log, for as long as `freeBytesFile` exists. */
  function wrapConsul(consul: string): string {
    const [free, file] = [freeBytesFile, filler].map(shellQuote);
    const script = `#!/bin/sh
if [ "$1" = agent ] && [ -e data/raft/peers.json ] && [ -e ${free} ]; then
  cat /dev/zero >${file} 2>/dev/null
  truncate -s "-$(cat ${free})" ${file}
fi
exec ${shellQuote(consul)} "$@"
`;
    writeFileSync(join(directory, "consul"), script, { mode: 0o755 });
    return join(directory, "consul");
  }

  before(async function () {
    skipWithoutSmallDisks(this);
    const disk = await createSmallDisk(join(directory, "disk"));
    defer(disk.remove);
    filler = join(disk.path, "filler");

    local = await startLocalProject({ agents: 1, envVars: { CONSUL_BIN: wrapConsul(await resolveTestedConsul()) } });
    defer(() => local.stop());
    await eventually("the key cannot be written", () => local.api("server-1").put("kv/large", value));
    await eventually("server-1 lags", () => local.api("server-1").get("kv/large?stale"));

    const cluster = join(local.project.workDir, ".local/cluster-local");
    const supervisor = connectToSupervisor(cluster, () => undefined);
    for (const name of ["server-1", "server-2", "server-3"]) await supervisor.stopNode(name);

    execFileSync("cp", ["-a", `${join(cluster, "server-1/data")}/.`, disk.path]);
    for (const name of ["server-1", "server-2", "server-3"]) rmSync(join(cluster, name, "data"), { recursive: true });
    symlinkSync(disk.path, join(cluster, "server-1/data"));
  });

  for (const freeBytes of [65_536, 0]) {
    it(`names the reason with ${freeBytes} bytes free, and does not advise giving up the only survivor`, async () => {
      writeFileSync(freeBytesFile, String(freeBytes));

      const { status, stderr } = await startCli(local.project, "recover", "--yes", "--stack", "local").result;
      rmSync(filler);

      equal(status, 1, stderr);
      match(stderr, /no space left on device/i);
      match(stderr, /free space[^]*Run the same command again/);
      doesNotMatch(stderr, /--lost/);
    });
  }

  it("keeps the data once there is space again", async () => {
    rmSync(freeBytesFile);

    await local.run("recover", "--yes", "--stack", "local");

    equal(await eventually("the key cannot be read", () => local.api("agent-1").get("kv/large?raw")), value);
  });
});
