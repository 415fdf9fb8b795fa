import { deepEqual, equal, throws } from "assert/strict";
import fc from "fast-check";
import { findFileReferences, parseCommandLine, readsStandardInput } from "../../../../../cli/commands/exec/arguments";

describe("the command line of exec", () => {
  it("keeps every argument after consul, with or without a stack", async () => {
    const args = fc.array(fc.oneof(fc.string(), fc.constantFrom("--", "consul", "--json", "-")));
    const property = fc.property(args, (args) => {
      deepEqual(parseCommandLine(["consul", ...args], { server: "a" }), { stack: undefined, args });
      deepEqual(parseCommandLine(["prod", "--", "consul", ...args], { server: "a" }), { stack: "prod", args });
      deepEqual(parseCommandLine(["prod", "consul", ...args], { server: "a" }), { stack: "prod", args });
    });
    await fc.assert(property, { seed: 1, numRuns: 500 });
  });

  it("rejects other programs, and leave without a server", () => {
    throws(() => parseCommandLine(["sh", "-c", "id"], {}), /must start with "consul"/);
    throws(() => parseCommandLine(["consul", "leave"], {}), /Choose that server with --server/);
  });

  it("rejects maint unless the user has chosen its node", () => {
    const maint = ["consul", "maint", "-enable"];

    throws(() => parseCommandLine(maint, {}), /Choose an agent with --node, or a server with --server/);
    deepEqual(parseCommandLine(maint, { node: "a" }).args, ["maint", "-enable"]);
    deepEqual(parseCommandLine(maint, { server: "a" }).args, ["maint", "-enable"]);
  });

  it("points to status for the list of maint, which no token of --node may read", () => {
    for (const placement of [{}, { node: "a" }, { node: "a", asService: "orders" }]) {
      throws(() => parseCommandLine(["consul", "maint"], placement), /run `npm run status`/);
    }
    throws(() => parseCommandLine(["consul", "maint"], { stack: "prod" }), /run `npm run status -- prod`/);
    throws(() => parseCommandLine(["dev", "consul", "maint"], {}), /run `npm run status -- dev`/);
    deepEqual(parseCommandLine(["consul", "maint"], { server: "a" }).args, ["maint"]);
  });

  it("rejects --as-service on a server, where the command would get the management token", () => {
    throws(() => parseCommandLine(["consul", "members"], { asService: "orders" }), /only with --node/);
  });

  const cases: [command: string, readsInput: boolean, files: string[]][] = [
    ["members", false, []],
    ["kv put a -", true, []],
    ["kv put a @/dev/stdin", true, []],
    ["kv put a b=-", false, []],
    ["kv import @keys.json", false, ["keys.json"]],
    ["kv get -keys -separator - @a", false, []],
    ["acl policy create -name a -rules=-", true, []],
    ["acl policy create -description - -rules=@a.hcl", false, ["a.hcl"]],
    ["acl policy create -description @team -rules @a.hcl", false, ["a.hcl"]],
  ];
  for (const [command, ...expected] of cases) {
    it(`finds the input of ${command}`, () => {
      const args = command.split(" ");
      equal(readsStandardInput(args), expected[0]);
      deepEqual(findFileReferences(args), expected[1]);
    });
  }
});
