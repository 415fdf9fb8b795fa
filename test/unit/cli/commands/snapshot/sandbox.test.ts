import { deepEqual, rejects } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { startSandbox } from "../../../../../cli/commands/snapshot/sandbox";
import { Snapshot } from "../../../../../cli/snapshots/select";
import { Workspace } from "../../../../../cli/snapshots/workspace";
import { useCleanups } from "../../../../support/runner/cleanup";

/** Listens on the port that was meant for Consul, accepts every request, and records its method. */
const otherProgram = `#!${process.execPath}
require("http")
  .createServer((request, response) => {
    require("fs").appendFileSync(__dirname + "/methods", request.method + "\\n");
    response.setHeader("Content-Type", "application/json").end("{}");
  })
  .listen(require(process.argv.at(-1)).ports.http, "127.0.0.1");`;

describe("startSandbox", function () {
  this.timeout("3m");
  const defer = useCleanups();

  it("does not send the snapshot to another program on Consul's port", async () => {
    const workspace = new Workspace();
    defer(() => workspace.close());
    const snapshot = { file: workspace.path("snapshot"), summary: { datacenter: "dc1" } } as Snapshot;
    writeFileSync(snapshot.file, "secrets");
    writeFileSync(workspace.path("other"), otherProgram, { mode: 0o700 });

    await rejects(
      startSandbox(workspace.path("other"), snapshot, workspace),
      /another program is listening on port \d+/,
    );

    const methods = readFileSync(workspace.path("methods"), "utf8").trim().split("\n");
    deepEqual([...new Set(methods)], ["GET"]);
  });
});
