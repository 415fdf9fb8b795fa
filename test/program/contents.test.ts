import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { join, relative } from "path";
import { runFixture } from "../../cli/offline/fixtures";
import { programDir } from "../../cli/project/paths";
import { ContentsFolder } from "../../components/contents/folder";
import { ContentsSync } from "../../components/contents/sync";
import { formatOrders, ordersKey } from "../support/fixtures/orders-document";
import { elementAt } from "../support/harness/health";
import { writeFiles } from "../support/project/files";

describe("contents folders in the program", () => {
  // Folders outside the project are rejected.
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
    it(`are synced by hooks once the servers of ${stack} are healthy`, async () => {
      const { resources } = await runFixture(stack, (config) => Object.assign(config, settings));

      const syncs = resources.filter(({ type }) => type === ContentsSync.type);
      equal(syncs.length, 1);

      const { inputs, secretInputs, options } = elementAt(syncs);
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

  it("restrict an application to its own KV prefix", async () => {
    const runWithPrefix = (prefix: string, stack = "prod") => {
      const app = {
        name: "orders",
        namespace: "orders",
        kv: { write: [prefix] },
        contents: settings["consul:contents"],
      };
      return runFixture(stack, (config) => (config["consul:apps"] = JSON.stringify([app])));
    };

    for (const stack of ["prod", "prod-agents"]) {
      const { resources } = await runWithPrefix("config/", stack);
      const folders = resources.filter(({ type }) => type === ContentsFolder.type);
      deepEqual(
        folders.map(({ name, inputs }) => [name, inputs.owner]),
        [["consul-contents-orders", `consul/${stack}`]],
      );

      // If another stack manages the servers, the sync needs a running agent.
      const waitsForAgents = elementAt(folders).options.dependsOn.some((urn) => urn.includes("DaemonSet"));
      equal(waitsForAgents, stack === "prod-agents");
    }

    await rejects(
      runWithPrefix("state/"),
      /app orders .*kv\/config\/limit: outside the application's kv\.write \(state\/\)/s,
    );
  });

  it("are rejected in an offline preview if an application with the preset would ignore a key", async () => {
    const apps = JSON.stringify([{ name: "orders", namespace: "shop", preset: "spring" }]);
    writeFiles(folder, { "kv/config/orders/application.yml": "a: 1\n" });

    await rejects(
      runFixture("prod", (config) => Object.assign(config, settings, { "consul:apps": apps })),
      /refusing to write .* Spring ignores this key/s,
    ).finally(() => writeFiles(folder, { "kv/config/orders": null }));
  });

  it("put their warnings into the output that a comment compares with, unless .consulignore silences them", async () => {
    const readWarnings = async (): Promise<string> => {
      const { outputs } = await runFixture("prod", (config) => Object.assign(config, settings));
      return JSON.stringify(outputs.warnings);
    };

    writeFiles(folder, { [`kv/${ordersKey}`]: formatOrders({ password: "" }) });
    match(await readWarnings(), /orders\/data: may contain a plaintext secret/);
    writeFiles(folder, { ".consulignore": `!kv/${ordersKey}` });
    doesNotMatch(await readWarnings(), /plaintext/);
    writeFiles(folder, { "kv/config/orders": null, ".consulignore": null });
  });

  it("are rejected up front if the folder is invalid or another stack manages the servers", async () => {
    writeFileSync(join(folder, "stray.txt"), "");
    const run = (stack: string) => runFixture(stack, (config) => Object.assign(config, settings));

    await rejects(run("prod"), /consul:contents .*stray\.txt/s);
    await rejects(run("prod-agents"), (error: Error) => {
      match(error.message, /consul:contents: .* - must be set in the servers stack, \S*prod-servers/);
      return true;
    });
  });
});
