import { deepEqual, equal } from "assert/strict";
import { execFileSync } from "child_process";
import { mkdirSync, readdirSync, symlinkSync } from "fs";
import { join } from "path";
import { readScript } from "../../../../../lib/consul/scripts";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

describe("set-data-aside.sh", () => {
  const directory = useTempDirPerTest();
  const run = (copy: string): string =>
    execFileSync("sh", ["-euc", readScript("remote/instance/set-data-aside.sh"), "sh", copy], {
      cwd: directory,
    }).toString();

  it("moves Consul's state, keeps snapshots and earlier copies, and does nothing the second time", () => {
    const kept = ["lost+found", "recover-1", "replaced-1", "snapshots"];
    for (const name of [...kept, "raft", "serf", "-odd name"]) mkdirSync(join(directory, name));
    symlinkSync("missing", join(directory, "node-id"));

    equal(run("replaced-2"), "replaced-2\n");
    equal(run("replaced-3"), "");

    deepEqual(readdirSync(directory).sort(), [...kept, "replaced-2"].sort());
    deepEqual(readdirSync(join(directory, "replaced-2")).sort(), ["-odd name", "node-id", "raft", "serf"]);
  });
});
