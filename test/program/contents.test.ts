import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { join, relative } from "path";
import { runFixture } from "../../cli/mocks/fixtures";
import { programDir } from "../../cli/project/paths";
import { ContentsFolder } from "../../components/contents/folder";
import { ContentsSync } from "../../components/contents/sync";
import { elementAt } from "../../hack/harness/health";

describe("contents of Consul in the program", () => {
  // A folder of the project: others are refused.
  mkdirSync(join(programDir, ".local"), { recursive: true });
  const folder = mkdtempSync(join(programDir, ".local/contents-"));
  const settings = {
    "consul:contents": relative(process.cwd(), folder),
    "consul:secretKeys": JSON.stringify({ "config/orders/password": "hush" }),
  };
  before(() => {
    mkdirSync(join(folder, "kv/config"), { recursive: true });
    writeFileSync(join(folder, "kv/config/limit"), "5");
  });
  after(() => rmSync(folder, { recursive: true }));

  for (const stack of ["prod", "dev"]) {
    it(`are written by hooks, once the servers of ${stack} are well`, async () => {
      const { resources } = await runFixture(stack, (config) => Object.assign(config, settings));
      const found = resources.filter(({ type }) => type === ContentsSync.type);
      equal(found.length, 1);
      const { inputs, secretInputs, options } = elementAt(found);
      match(String(inputs.items), /"name":"config\/limit","value":"5"/);
      deepEqual(inputs.secretKeys, { "config/orders/password": "hush" });
      deepEqual(secretInputs, Object.keys(inputs).sort());
      deepEqual(options.hooks, { BeforeCreate: ["consul-contents:sync"], BeforeUpdate: ["consul-contents:sync"] });
      ok(
        options.dependsOn.some((urn) => urn.includes("Servers$")),
        options.dependsOn.join(),
      );
    });
  }

  it("of an application are below its own prefix, and nobody else's", async () => {
    const apps = (write: string) =>
      JSON.stringify([
        { name: "orders", namespace: "orders", kv: { write: [write] }, contents: settings["consul:contents"] },
      ]);
    const run = (write: string, stack = "prod") => runFixture(stack, (config) => (config["consul:apps"] = apps(write)));
    for (const stack of ["prod", "prod-agents"]) {
      const { resources } = await run("config/", stack);
      const found = resources.filter(({ type }) => type === ContentsFolder.type);
      deepEqual(
        found.map(({ name, inputs }) => [name, inputs.owner]),
        [["consul-contents-orders", `consul/${stack}`]],
      );
      // Where the servers are another stack's, an agent has to be there.
      const waits = elementAt(found).options.dependsOn.some((urn) => urn.includes("DaemonSet"));
      equal(waits, stack === "prod-agents");
    }
    await rejects(run("state/"), /app orders .*kv\/config\/limit: outside the application's kv\.write \(state\/\)/s);
  });

  it("are refused before anything is made, where the folder is wrong or the servers are another stack's", async () => {
    writeFileSync(join(folder, "stray.txt"), "");
    const run = (stack: string) => runFixture(stack, (config) => Object.assign(config, settings));
    await rejects(run("prod"), /consul:contents .*stray\.txt/s);
    await rejects(run("prod-agents"), (error: Error) => {
      match(error.message, /consul:contents: .* - only in the stack that has the servers, \S*prod-servers/);
      return true;
    });
  });
});
