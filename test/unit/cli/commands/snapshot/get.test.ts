import { deepEqual, equal, match } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { createSnapshotCommand } from "../../../../../cli/commands/snapshot/command";
import { runCommand } from "../../../../support/cli/run-command";
import { buildSnapshot } from "../../../../support/fixtures/snapshot-file";
import { useTempDir } from "../../../../support/runner/temp-dir";

describe("snapshot get", function () {
  this.timeout("1m");
  const file = join(useTempDir(), "saved.snap");

  before(() => {
    const keys = {
      "app/": "",
      "app/db": "a\r\n\u001b[0m",
      "app/db2": "b",
      "app/empty": "",
      "dir/": "own",
      "dir/a": "",
    };
    writeFileSync(file, buildSnapshot({ ...keys, logo: Buffer.from([0xff, 0]) }));
  });

  async function get(...args: string[]): Promise<{ code: number; stdout: string; stderr: string }> {
    const output = { stdout: "", stderr: "" };
    const { isTTY } = process.stdout;
    process.stdout.isTTY = false;

    const code = await runCommand(
      createSnapshotCommand(),
      ["get", file, ...args],
      (text) => (output.stdout += text),
      (text) => (output.stderr += text),
    ).finally(() => (process.stdout.isTTY = isTTY));
    return { code, ...output };
  }

  it("gives a pipe the value byte for byte", async () => {
    deepEqual(await get("app/db"), { code: 0, stdout: "a\r\n\u001b[0m", stderr: "" });
    deepEqual(await get("app/empty"), { code: 0, stdout: "", stderr: "" });
  });

  it("lists a prefix that ends in a slash, unless that is a key with a value", async () => {
    equal((await get("app/")).stdout, "app/\napp/db\napp/db2\napp/empty\n");
    equal((await get("dir/")).stdout, "own");
  });

  it("lists any prefix with --keys", async () => {
    const { keys } = JSON.parse((await get("app/db", "--keys", "--json")).stdout) as { keys: string[] };
    deepEqual(keys, ["app/db", "app/db2"]);
  });

  it("prints a binary value only as JSON", async () => {
    match((await get("logo")).stderr, /is not UTF-8 text\. Pass --json/);

    const { value, encoding } = JSON.parse((await get("logo", "--json")).stdout) as Record<string, string>;
    deepEqual({ value, encoding }, { value: "/wA=", encoding: "base64" });
  });

  const missing = {
    "app/d": /no key "app\/d", only longer ones such as "app\/db"\. Pass --keys/,
    "other/": /no key that is or starts with "other\/"/,
    "/app/db": /Omit the leading slash/,
  };
  for (const [key, expected] of Object.entries(missing)) {
    it(`fails for ${key}, and prints no value`, async () => {
      const { code, stdout, stderr } = await get(key);
      deepEqual({ code, stdout }, { code: 1, stdout: "" });
      match(stderr, expected);
    });
  }
});
