import { Command } from "@commander-js/extra-typings";
import { deepEqual, doesNotMatch, equal, match } from "assert/strict";
import { defineCommand, Invocation } from "../../../../cli/framework/command";
import { withPlanOptions } from "../../../../cli/framework/confirm";
import { defineGroup } from "../../../../cli/framework/group";
import { withDeploymentOptions } from "../../../../cli/framework/options";
import { runCommand } from "../../../support/cli/run-command";

function echo({ args, options, write }: Invocation<unknown, unknown>): Promise<number> {
  write(JSON.stringify({ args, options }));
  return Promise.resolve(0);
}

const createAction = (name: string) => withDeploymentOptions(new Command(name)).option("--json");
const group = defineGroup(
  () => new Command("data"),
  [
    defineCommand(() => createAction("save"), echo),
    defineCommand(() => withPlanOptions(createAction("load")).argument("<file>"), echo),
  ],
);

async function run(line: string) {
  let stdout = "";
  let stderr = "";
  const exitCode = await runCommand(
    group,
    line.split(" "),
    (text) => (stdout += text),
    (text) => (stderr += text),
  );
  return { exitCode, stdout, stderr };
}

describe("a group of commands", () => {
  it("accepts options on both sides of the action, even with an action's name as their value", async () => {
    deepEqual(JSON.parse((await run("-ys save -c a=1 load -c b=2 -- -file")).stdout), {
      args: ["-file"],
      options: { yes: true, stack: "save", config: { "consul:a": "1", "consul:b": "2" } },
    });
  });

  it("shows only an action's own options in its help", async () => {
    match((await run("load --help")).stdout, /^Usage: consul-alicloud data load [^]*--dry-run/);
    doesNotMatch((await run("save --help")).stdout, /--dry-run/);
  });

  it("reports usage errors with exit code 2, and as JSON", async () => {
    for (const [line, message] of [
      ["--json", /^missing command\. Choose one of save, load/],
      ["sav --json", /^unknown command 'sav'/],
      ["save --dry-run --json", /^--dry-run applies only to load/],
      ["--json load", /^missing required argument 'file'\nRun `consul-alicloud data load --help`/],
      ["save extra --json", /^too many arguments/],
      ["save --nope --json", /^unknown option '--nope'/],
    ] as const) {
      const { exitCode, stdout } = await run(line);
      equal(exitCode, 2, line);
      match((JSON.parse(stdout) as { error: string }).error, message);
    }
  });

  it("does not run an action if npm consumed the option of another", async () => {
    process.env.npm_config_dry_run = "true";
    try {
      const { exitCode, stdout, stderr } = await run("save");
      deepEqual([exitCode, stdout], [2, ""]);
      match(stderr, /^data: npm consumed --dry-run/);
    } finally {
      delete process.env.npm_config_dry_run;
    }
  });
});
