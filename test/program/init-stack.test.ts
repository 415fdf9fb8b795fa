import { deepEqual, equal, ok } from "assert/strict";
import { extractFiles } from "../../cli/commands/preview/embedded-files";
import { formatGoldenFile, readGoldenFile } from "../../cli/commands/preview/golden-files";
import { toPolicyResource } from "../../cli/commands/preview/preview";
import { FixtureRun } from "../../cli/offline/fixtures";
import { generateInitStackFile, initStack, initStackFile, runInitStack } from "../../hack/generate/init-stack";
import { findViolations, readStackSettings } from "../../policy/rules";
import { editConfigBlock } from "../support/program/edit";
import { listResources } from "../support/program/resources";
import { readProjectFile } from "../support/project/project-files";

describe("the stack that init writes, with an application and alerts", () => {
  let run: FixtureRun;

  before(async () => {
    run = await runInitStack();
  });

  it("is committed as init writes it (update with: npm run expected)", async () => {
    equal(readProjectFile(initStackFile), await generateInitStackFile());
  });

  it("matches its snapshot (update with: npm run expected)", () => {
    equal(formatGoldenFile(run), readGoldenFile(initStack));
  });

  it("has the cache's configuration, the Spring variables and the alert script's digest in its snapshot", () => {
    const snapshot = formatGoldenFile(run);

    for (const text of ["load_module ", "SPRING_CLOUD_CONSUL_", "alerts.py:"]) {
      ok(snapshot.includes(text), text);
    }
  });

  it("stores the pod hook and the servers' disk script once, outside its snapshot", () => {
    const files = new Map<string, string>();
    const stored = extractFiles(initStack, formatGoldenFile(run), files);

    for (const text of ["agent_host=${CONFIG_SERVICE", "refusing to format it"]) {
      const copies = [...files.values()].filter((content) => content.includes(text)).length;
      deepEqual({ copies, inSnapshot: stored.includes(text) }, { copies: 1, inSnapshot: false }, text);
    }
  });

  it("accepts the tutorial's servers.ui, and opens no port for it", async () => {
    const withUi = await runInitStack((config) => editConfigBlock(config, "servers", (servers) => (servers.ui = true)));
    const listRules = (program: FixtureRun) => listResources(program, "SecurityGroupRule").map(({ name }) => name);

    deepEqual(new Set(listRules(withUi)), new Set(listRules(run)));
  });

  it("passes the policy pack", () => {
    const settings = readStackSettings((key) => run.config[`consul:${key}`]);

    deepEqual(findViolations(run.resources.map(toPolicyResource), settings), []);
  });
});
