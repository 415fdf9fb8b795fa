import { deepEqual, match, rejects } from "assert/strict";
import { spawnSync } from "child_process";
import { randomUUID } from "crypto";
import { mkdirSync, readFileSync, writeFileSync } from "fs";
import { startSandbox } from "../../../../../cli/commands/snapshot/sandbox";
import { Snapshot } from "../../../../../cli/snapshots/select";
import { Workspace } from "../../../../../cli/snapshots/workspace";
import { reservePorts } from "../../../../../cli/tools/ports";
import { renderPlainCommand } from "../../../../../lib/consul/commands";
import { useCleanups } from "../../../../support/runner/cleanup";

/** Listens on the port that was meant for Consul, accepts every request, and records its method. */
const otherProgram = `#!${process.execPath}
require("http")
  .createServer((request, response) => {
    require("fs").appendFileSync(__dirname + "/methods", request.method + "\\n");
    response.setHeader("Content-Type", "application/json").end("{}");
  })
  .listen(require(process.argv.at(-1)).ports.http, "127.0.0.1");`;

describe("another program on the port of the throwaway Consul", function () {
  this.timeout("3m");
  const defer = useCleanups();
  let workspace: Workspace;
  let snapshot: Snapshot;

  beforeEach(() => {
    const created = (workspace = new Workspace());
    defer(() => created.close());

    mkdirSync(workspace.path("work"));
    snapshot = { file: workspace.path("work/saved.snap"), summary: { datacenter: "dc1" } } as Snapshot;
    writeFileSync(snapshot.file, "secrets");
    writeFileSync(workspace.path("consul"), otherProgram, { mode: 0o700 });
  });

  const listMethods = (): string[] => [...new Set(readFileSync(workspace.path("methods"), "utf8").trim().split("\n"))];

  it("is not sent the snapshot on this machine", async () => {
    await rejects(
      startSandbox(workspace.path("consul"), snapshot, workspace),
      /another program is listening on port \d+/,
    );

    deepEqual(listMethods(), ["GET"]);
  });

  it("is not sent the snapshot on a server", async function () {
    // The script reads /proc/meminfo.
    if (process.platform !== "linux") this.skip();
    const { ports, release } = await reservePorts();
    defer(release);
    const [http] = ports;
    const args = ["run", workspace.path("work"), "1", `http://127.0.0.1:${http}`];
    const files = { token: randomUUID(), "node-id": randomUUID(), config: JSON.stringify({ ports: { http } }) };

    const { status, stdout, stderr } = spawnSync("sh", {
      input: renderPlainCommand([{ script: "snapshots/sandbox.sh", args, files }]),
      env: { PATH: `${workspace.path("")}:${process.env.PATH}` },
      encoding: "utf8",
    });

    match(stdout + stderr, /another program is listening on http:/);
    deepEqual({ status, methods: listMethods() }, { status: 1, methods: ["GET"] });
  });
});
