import { deepEqual, equal } from "assert/strict";
import { execFileSync } from "child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { devNull } from "os";
import { dirname, join } from "path";
import { composeCommand } from "../../cli/commands/compose/command";
import { generateComposeProject } from "../../cli/commands/compose/generate";
import { Cluster, loopbackConfig } from "../../cli/local-cluster/supervisor";
import { reservePrefix } from "../support/local/addresses";
import { runCommand } from "../support/cli/run-command";
import { useTempDirPerTest } from "../support/runner/temp-dir";

describe("generated secrets in a user's git repository", () => {
  const project = useTempDirPerTest();

  beforeEach(() => {
    execFileSync("git", ["init", "--quiet"], { cwd: project });
  });

  function listUntrackedFiles(): string[] {
    const args = ["-c", `core.excludesFile=${devNull}`, "ls-files", "--others", "--exclude-standard"];
    return execFileSync("git", args, { cwd: project, encoding: "utf8" }).split("\n").filter(Boolean);
  }

  function writeUserFile(path: string, content = ""): void {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), content);
  }

  /** Runs the first step of `start`, which writes keys, tokens and node configuration. */
  async function writeCluster(path: string, agents = 1): Promise<void> {
    const cluster = new Cluster({ dir: join(project, path), config: loopbackConfig(reservePrefix(), 3, agents) });
    await cluster.steps()[0]?.run(() => undefined);
    await cluster.stop();
  }

  it("are ignored in a new directory, as is the tutorial's file of variables, unlike other files that the user adds later", async () => {
    await writeCluster(".local/cluster-local");
    await generateComposeProject(join(project, "docker"), "172.28.5");
    writeUserFile(".local/notes.md");
    writeUserFile(".local/orders.env");
    writeUserFile("docker/compose.override.yaml");

    deepEqual(listUntrackedFiles(), [".local/notes.md", "docker/compose.override.yaml"]);
  });

  it("are added once to the user's own .gitignore", async () => {
    writeUserFile(".gitignore", "*.bak");
    for (const path of ["old.bak", "app/state.json", "app/keys"]) writeUserFile(path);

    await writeCluster(".");
    const rules = readFileSync(join(project, ".gitignore"), "utf8");
    await writeCluster(".");

    equal(readFileSync(join(project, ".gitignore"), "utf8"), rules);
    deepEqual(listUntrackedFiles(), [".gitignore", "app/keys", "app/state.json"]);
  });

  it("are ignored in a --dir that has lost its .gitignore, including nodes that no longer exist", async () => {
    await writeCluster("cluster", 2);
    rmSync(join(project, "cluster/.gitignore"), { force: true });

    await writeCluster("cluster", 1);

    deepEqual(listUntrackedFiles(), ["cluster/.gitignore"]);
  });

  it("are replaced by compose --reset without deleting the user's files", async () => {
    writeUserFile("docker/notes.md");
    const discard = (): void => undefined;

    equal(await runCommand(composeCommand, ["--reset", "--dir", join(project, "docker")], discard, discard), 0);

    deepEqual(listUntrackedFiles(), ["docker/.gitignore", "docker/notes.md"]);
  });
});
