import { deepEqual } from "assert/strict";
import { execFileSync } from "child_process";
import { existsSync, readdirSync } from "fs";
import { join } from "path";
import { readScript } from "../../../../../lib/consul/scripts";
import { writeFiles } from "../../../../support/project/files";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

describe("prepare.sh", () => {
  const directory = useTempDirPerTest();

  function run(...args: string[]): void {
    const script = `sync() { :; }\n${readScript("remote/recover/prepare.sh")}`;
    execFileSync("sh", ["-euc", script, "sh", ...args], { cwd: directory });
  }

  const inspect = () => ({
    raft: readdirSync(join(directory, "raft")).sort(),
    isUnchanged: existsSync(join(directory, "recover.unchanged")),
  });

  beforeEach(() => {
    writeFiles(directory, { "raft/raft.db": "log", "node-id": "id" });
    run("copy");
    run("write-peers", "[]");
  });

  it("changes only the copy", () => {
    deepEqual(inspect(), { raft: ["raft.db"], isUnchanged: true });
  });

  it("keeps the old data when it uses the copy, and remembers the change in a later run", () => {
    run("use-copy", "recover-1");
    run("copy");

    deepEqual(inspect(), { raft: ["peers.json", "raft.db"], isUnchanged: false });
    deepEqual(readdirSync(join(directory, "recover-1"), { recursive: true }).sort(), [
      "node-id",
      "raft",
      "raft/raft.db",
    ]);
  });
});
