import { deepEqual, equal } from "assert/strict";
import { execFileSync } from "child_process";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { deriveAgentNodeId } from "../../../../../lib/consul/config/node-config";
import { readScript } from "../../../../../lib/consul/scripts";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

describe("agent-state.sh", () => {
  const existingId = "F1C70E5A-0000-4000-8000-000000000001\n";
  const directory = useTempDirPerTest();

  beforeEach(() => {
    mkdirSync(join(directory, "services"));
  });

  /** Prepares a data directory with these files for node-1. Returns the resulting node ID. */
  function prepare(files: Readonly<Record<string, string>>): string {
    for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), content);
    const script = `${readScript("host/shared/agent-state.sh")}claim_data "$0" node-1; ensure_node_id "$0" node-1`;
    execFileSync("sh", ["-euc", script, directory]);
    return readFileSync(join(directory, "node-id"), "utf8");
  }

  it("replaces a node ID that is empty, truncated or contains NUL bytes", () => {
    for (const id of ["", existingId.slice(0, 20), "\0".repeat(36), `${existingId}\0`]) {
      equal(prepare({ "node-id": id }), deriveAgentNodeId("node-1"), JSON.stringify(id));
    }
  });

  it("keeps the data if the marker file is blank", () => {
    for (const marker of ["", "\0".repeat(6)]) {
      equal(prepare({ "node-id": existingId, "belongs-to": marker }), existingId);
      deepEqual(readdirSync(directory).sort(), ["belongs-to", "node-id", "services"]);
    }
  });

  it("discards the data of another host", () => {
    equal(prepare({ "node-id": existingId, "belongs-to": "node-10" }), deriveAgentNodeId("node-1"));
    deepEqual(readdirSync(directory).sort(), ["belongs-to", "node-id"]);
  });
});
