import { deepEqual, equal, ok, throws } from "assert/strict";
import { execFileSync } from "child_process";
import { existsSync, readdirSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { selectNext, TestFile } from "../support/runner/schedule";
import { parseShard, Scope, selectShard } from "../support/runner/shards";

const { coreFiles, table } = require("../plan") as {
  coreFiles: readonly string[];
  table: Readonly<Record<string, { tier: string; needs?: readonly string[] }>>;
};

function listFiles(...args: string[]): string[] {
  const output = execFileSync(process.execPath, ["test/run.js", ...args, "--list"], { cwd: programDir });
  return output.toString().split("\n").filter(Boolean);
}

describe("the test plan", () => {
  it("lists only files that exist", () => {
    const stale = [...coreFiles, ...Object.keys(table)].filter(
      (name) => !existsSync(join(programDir, "test", `${name}.test.ts`)),
    );
    deepEqual(stale, []);
  });

  it("runs every test file in exactly one suite of the release tier", () => {
    const testFiles = readdirSync(join(programDir, "test"), { recursive: true, encoding: "utf8" })
      .filter((file) => file.endsWith(".test.ts"))
      .map((file) => `test/${file}`);

    const planned = ["test", "system", "engine", "e2e"].flatMap((suite) => listFiles(suite, "--release"));

    deepEqual(planned.sort(), testFiles.sort());
  });

  it("runs no slow file in CI that the core does not list", () => {
    const expected = coreFiles.map((name) => `test/${name}.test.ts`);

    deepEqual(listFiles("system", "engine", "e2e", "--core").sort(), expected.sort());
  });

  it("has no file that runs only weekly", () => {
    const suites = ["test", "system", "engine", "e2e"];

    deepEqual(listFiles(...suites, "--weekly"), listFiles(...suites, "--release"));
  });

  it("puts every file in exactly one shard", () => {
    const sharded = ["1/2", "2/2"].flatMap((shard) => listFiles("system", "e2e", "--shard", shard));

    deepEqual(sharded.sort(), listFiles("system", "e2e").sort());
    for (const text of ["0/2", "3/2", "1", "1/2/3", ""]) throws(() => parseShard(text), /is invalid/);
  });

  it("balances the shards by the durations of the scope", () => {
    const durations = { a: { core: 10, release: 90 }, b: { core: 20 }, c: { core: 30 } };
    const files = Object.keys(durations).map((name) => ({ name, tier: "ci" }));
    const listSecond = (scope: Scope) =>
      selectShard(files, parseShard("2/2"), scope, durations).map(({ name }) => name);

    deepEqual(listSecond("core"), ["a", "b"]);
    deepEqual(listSecond("release"), ["b", "c"]);
  });

  it("runs an unlisted file by default, and the fault matrix only without --core", () => {
    ok(listFiles().includes("test/unit/plan.test.ts"));
    ok(listFiles("system").includes("test/local/matrix.test.ts"));
    ok(!listFiles("system", "--core").includes("test/local/matrix.test.ts"));
  });
});

describe("the order of the slow files", () => {
  function createFile(folder: string, seconds: number, needs: string[] = []): TestFile {
    return { name: folder, path: folder, folder, seconds, needs, alone: false, optional: false };
  }
  const [nodes, machines] = [createFile("e2e", 500, ["nodes"]), createFile("system", 500, ["machines"])];
  const [local, engine] = [createFile("local", 100), createFile("engine", 150)];

  it("mixes the groups, and starts a third file only if the CPU has room", () => {
    equal(selectNext([machines, local], [nodes], 0), local);
    equal(selectNext([machines, local, engine], [nodes, local], 0), undefined);
    equal(selectNext([machines, local, engine], [nodes, local], 1), engine);
  });

  it("gives a free core to the group with the most work left", () => {
    equal(selectNext([local, engine], [local, engine], 1), engine);
    equal(selectNext([engine, local, local], [local, engine], 1), local);
  });

  it("never runs a third cluster of instances or nodes", () => {
    equal(selectNext([machines], [nodes, machines], 2), undefined);
  });
});
