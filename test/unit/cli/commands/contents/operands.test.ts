import { deepEqual, equal, throws } from "assert/strict";
import { join, resolve } from "path";
import { isFolderOperand, isStackOperand, parseTarget } from "../../../../../cli/commands/contents/operands";
import { writeFiles } from "../../../../support/project/files";
import { useTempDir } from "../../../../support/runner/temp-dir";

describe("the operands of contents", () => {
  const directory = useTempDir();
  const workDir = process.cwd();
  const path = "kv/config/orders/data";

  before(() => {
    const folders = ["prod", "contents/prod", "contents/services", "services/orders/consul"];
    writeFiles(directory, Object.fromEntries(folders.map((folder) => [join(folder, path), "a: 1"])));
  });
  beforeEach(() => process.chdir(directory));
  afterEach(() => process.chdir(workDir));

  for (const [kind, operands] of Object.entries({
    stack: ["prod", "contents/prod", "acme/consul/prod", ""],
    folder: ["./prod", "prod/", ".", "../prod", "/srv/consul", `prod/${path}`, "services/orders/consul/"],
    path: [path, "kv", "kv/config/", "entries/web.hcl", "services/db/"],
  })) {
    it(`begin with a ${kind}: ${operands.join(", ")}`, () => {
      for (const operand of operands) {
        const expected = { operand, stack: kind === "stack", folder: kind === "folder" };
        deepEqual({ operand, stack: isStackOperand(operand), folder: isFolderOperand(operand) }, expected);
      }
    });
  }

  it("are a folder and paths in it", () => {
    deepEqual(parseTarget(["data", path]), { folder: "data", paths: [path] });
    deepEqual(parseTarget([path]), { folder: undefined, paths: [path] });
    deepEqual(parseTarget(["contents/services"]), { folder: "contents/services", paths: [] });
  });

  for (const folder of ["contents/prod", "services/orders/consul"]) {
    it(`accept what the shell completes in ${folder}, and limit it to that folder`, () => {
      const operands = [`${folder}/${path}`, `./${folder}/kv/config/`, resolve(folder, "kv/kv/removed")];

      deepEqual(parseTarget(operands), { folder, paths: [path, "kv/config/", "kv/kv/removed"] });
      equal(parseTarget([`${folder}/`, `${folder}/kv`]).folder, folder);
    });
  }

  it("accept a completed path of any kind in a folder of the stack", () => {
    const folder = resolve("contents/prod");

    deepEqual(parseTarget(["contents/prod/entries/web.hcl"], [folder]), { folder, paths: ["entries/web.hcl"] });
    throws(() => parseTarget(["contents/prod/config"], [folder]), /contents\/prod\/config is not an item/);
  });

  it("reject paths of several folders", () => {
    throws(() => parseTarget(["prod/kv", "contents/prod/kv/a"]), /expected one folder, got prod, contents\/prod/);
  });
});
