import { deepEqual, equal, match } from "assert/strict";
import { join } from "path";
import { createContentsCommand } from "../../../../../cli/commands/contents/command";
import { findStacksWithFolder } from "../../../../../settings/loading/related-stacks";
import { runCommand } from "../../../../support/cli/run-command";
import { Files, writeFiles } from "../../../../support/project/files";
import { createTempDir } from "../../../../support/runner/temp-dir";

async function run(...args: string[]): Promise<{ status: number; output: string }> {
  let output = "";
  const write = (text: string): void => void (output += text);
  return { status: await runCommand(createContentsCommand(), args, write, write), output };
}

function createFolder(files: Files): string {
  const folder = createTempDir();
  writeFiles(folder, files);
  return folder;
}

describe("contents check", function () {
  this.timeout("1m");
  const file = "kv/config/orders/data";

  for (const [name, files, status, expected] of [
    ["a valid document", { [file]: "pool:\n  size: 1\n" }, 0, /^\S+: no errors. Items checked: 1\n$/],
    ["YAML with a tab", { [file]: "pool:\n\tsize: 1\n" }, 1, /orders\/data: line 2: YAML needs spaces/],
    ["a merge conflict", { [file]: "<<<<<<< HEAD\na: 1\n" }, 1, /orders\/data: line 1 is a merge conflict marker/],
    ["a key that Consul rejects", { "kv/a..b": "1" }, 1, /rename these keys:\n.*a\.\.b/],
    ["keys outside kv/", { "config/orders/data": "a: 1" }, 1, /Keys belong in kv\//],
    ["a stack's secret", { [file]: "a: ${pulumi-secret-json:db}" }, 0, /orders\/data: refers to a stack's secret/],
  ] as const) {
    it(`exits with ${status} for ${name}`, async () => {
      const folder = createFolder(files);
      const [text, json] = [await run("check", folder), await run("check", folder, "--json")];

      match(text.output, expected);
      deepEqual([text.status, json.status], [status, status]);
      equal((JSON.parse(json.output) as { ok: boolean }).ok, status === 0);
    });
  }

  it("fails if the folder is missing", async () => {
    const { status, output } = await run("check", join(createTempDir(), "missing"));

    equal(status, 1);
    match(output, /there is no such folder/);
  });
});

describe("contents without a stack", function () {
  this.timeout("1m");
  const { env } = process;
  beforeEach(() => (process.env = { ...env, CONSUL_HTTP_ADDR: "not an address" }));
  afterEach(() => (process.env = env));

  async function assertRejected(expected: RegExp, ...args: string[]): Promise<void> {
    const { status, output } = await run(...args);
    match(output, expected);
    equal(status, 2);
  }

  it("needs CONSUL_HTTP_ADDR, and has no default", async () => {
    await assertRejected(/not an address: expected the address/, "diff", createTempDir());
    delete process.env.CONSUL_HTTP_ADDR;
    await assertRejected(/set CONSUL_HTTP_ADDR and CONSUL_HTTP_TOKEN, or pass --stack/, "diff", createTempDir());
  });

  it("prunes only under a prefix", async () => {
    for (const paths of [[], ["kv"], ["kv/config", "kv/"]]) {
      await assertRejected(/--prune needs a prefix/, "push", createTempDir(), ...paths, "--prune");
    }
  });

  it("does not pull", () => assertRejected(/needs a stack/, "pull", createTempDir()));

  it("is not chosen by the variable if a stack is named", async () => {
    const [folder, dir] = [createFolder({ "kv/a": "1" }), createTempDir()];

    await assertRejected(/local cluster|start/, "push", "local", folder, "kv", "--dir", dir);
    await assertRejected(/local cluster|start/, "push", folder, "kv", "--stack", "local", "--dir", dir);
  });

  it("knows the folders that belong to a stack", () => {
    const project = createFolder({
      "Pulumi.prod.yaml": "config:\n  consul:contents: contents/prod\n",
      "Pulumi.agents.yaml": "config:\n  consul:apps: [{ name: orders, contents: orders }]\n",
    });
    const owners = ["contents/prod", "orders", "consul"].map((path) =>
      findStacksWithFolder(project, join(project, path)),
    );

    deepEqual(owners, [["prod"], ["agents"], []]);
  });
});
