// stacks/consul.ts lists by hand what an update's lock waits for. A step that starts after that fails with "the update has
// ended". A hook needs no entry of its own, because Pulumi calls it before the resource's outputs resolve.

import { deepEqual, ok } from "assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { join, relative } from "path";
import { mock } from "node:test";
import { setImmediate } from "timers/promises";
import { runFixture } from "../../cli/offline/fixtures";
import { programDir } from "../../cli/project/paths";
import { UpdateLock } from "../../lib/update/lock";
import { editConfigBlock } from "../support/program/edit";
import { itBeforeRelease } from "../support/runner/scope";

// An import would be a read-only copy.
const lifecycle = require("../../components/lifecycle") as typeof import("../../components/lifecycle");
const { runAfter } = lifecycle;

/** Under mocks, the rest of an update needs fewer turns of the event loop. */
const delayTurns = 300;

describe("the lock of an update", () => {
  let folder: string;
  afterEach(() => mock.restoreAll());

  /** Runs a stack whose steps do nothing, one of them slowly. @returns whether each has finished under the lock */
  async function runUpdate(stack: string, hasContents: boolean, slowStep?: string): Promise<Map<string, boolean>> {
    const steps = new Map<string, boolean>();
    let hasEnded = false;

    mock.restoreAll();
    mock.method(UpdateLock.prototype, "end", () => Promise.resolve(void (hasEnded = true)));
    lifecycle.runAfter = (inputs) => {
      const [, file = ""] = /([^\s(]+\.ts):\d+/.exec(new Error().stack?.split("\n")[2] ?? "") ?? [];
      const name = `${relative(programDir, file)}, step ${steps.size + 1}`;
      steps.set(name, false);

      return runAfter(inputs, async () => {
        for (let turn = 0; name === slowStep && turn < delayTurns; turn++) await setImmediate();
        steps.set(name, !hasEnded);
      });
    };

    try {
      await runFixture(stack, (config) => {
        // The cache's rollout cannot conflict with an operation, so it does not hold the lock.
        editConfigBlock(config, "agents", (agents) => (agents.cache = { enabled: false }));
        config["consul:springDiscovery"] = "none";
        const contents = hasContents ? relative(process.cwd(), folder) : undefined;
        config["consul:apps"] = JSON.stringify([
          { name: "orders", namespace: "shop", services: ["orders"], kv: { write: ["orders/"] }, contents },
        ]);
      });
    } finally {
      lifecycle.runAfter = runAfter;
    }
    return steps;
  }

  before(() => {
    // Folders outside the project are rejected.
    mkdirSync(join(programDir, ".local"), { recursive: true });
    folder = mkdtempSync(join(programDir, ".local/contents-"));
    mkdirSync(join(folder, "kv/orders"), { recursive: true });
    writeFileSync(join(folder, "kv/orders/key"), "value");
  });
  after(() => rmSync(folder, { recursive: true }));

  for (const [stack, hasContents] of [
    ["prod-agents", true],
    ["prod-agents", false],
    ["prod", true],
    ["dev", false],
  ] as const) {
    const test = stack === "prod-agents" && hasContents ? it : itBeforeRelease;

    test(`outlasts every step of ${stack}, ${hasContents ? "with" : "without"} contents`, async () => {
      const names = [...(await runUpdate(stack, hasContents)).keys()];
      ok(names.length > 0);

      const late: string[] = [];
      for (const name of names) {
        if ((await runUpdate(stack, hasContents, name)).get(name) !== true) late.push(name);
      }
      deepEqual(late, []);
    });
  }
});
