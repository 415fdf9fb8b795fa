import { deepEqual, equal } from "assert/strict";
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { ClusterDirectory } from "../../../../cli/local-cluster/cluster-directory";
import { createTempDir } from "../../../support/runner/temp-dir";

function createDirectory(...userFiles: string[]): ClusterDirectory {
  const path = join(createTempDir(), "cluster");
  for (const file of ["state.json", "management-token", "server-1/keys", "server-1/config/consul.json", ...userFiles]) {
    mkdirSync(dirname(join(path, file)), { recursive: true });
    writeFileSync(join(path, file), "");
  }
  return new ClusterDirectory(path);
}

describe("the removal of a local cluster's directory", () => {
  it("leaves the user's files, even in a folder that resembles a node's", () => {
    const directory = createDirectory("notes.txt", "legacy/config/consul.json");

    directory.remove();
    deepEqual(readdirSync(directory.path).sort(), ["legacy", "notes.txt"]);
  });

  it("leaves nothing otherwise", () => {
    const directory = createDirectory(".gitignore");

    directory.remove();
    equal(existsSync(directory.path), false);
  });
});
