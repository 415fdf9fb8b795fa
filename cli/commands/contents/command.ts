// Defines the `contents` command, which copies and compares items (KV keys, config entries, prepared queries and
// external services) between Consul and the folders that declare them.

import { Command, OptionValues } from "@commander-js/extra-typings";
import { formatDocsPath } from "../../../lib/util/hints";
import type { DeploymentOptions } from "../../deployment/deployment";
import { defineCommand, formatExamples, Subcommand } from "../../framework/command";
import { withPlanOptions } from "../../framework/confirm";
import { defineGroup } from "../../framework/group";
import { withDeploymentOptions } from "../../framework/options";
import { collectValues } from "../../framework/repeated-options";
import { defineReport } from "../../report/define-report";
import type { Action, ActionOptions } from "./run";

const operandsHelp = `FOLDER defaults to consul:contents and the folders of consul:apps. A PATH is an item, file or \
directory in a folder, such as kv/config/orders, entries/web.hcl or entries/service-defaults/web. It may begin with the \
folder, as the shell completes it.`;

const directHelp = `If the first operand is a folder, written as ./consul, no stack is used. The command then handles \
only keys, and connects with CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN and CONSUL_CACERT. See \
${formatDocsPath("operations/team-configuration.md")}.`;

const exitCodes =
  "Exit code: 0 on success, 1 if something differs, a pull is incomplete or a push is declined, 2 on an error, 130 after Ctrl-C.";

const createPull = () =>
  createAction("pull", "prod contents/prod")
    .summary("copy from Consul into the folder")
    .description(`Copy from Consul into the folder.\n\n${operandsHelp}`)
    .option("--overwrite", "replace files that differ from Consul");

const createDiff = () =>
  createAction("diff", "--stack prod")
    .summary("show how Consul differs from the folder")
    .description(`Show how Consul differs from the folder.\n\n${operandsHelp}\n\n${directHelp}`)
    .option("--names", "print only names, for shared logs");

const createPush = () =>
  withPlanOptions(createAction("push", "--stack prod kv/config/orders"))
    .summary("write items to Consul, overwriting drift")
    .usage("[options] [stack] [folder] <path...>")
    .description(
      "Write each PATH to Consul, overwriting drift. If a PATH names exactly one item and that item has no file, " +
        `delete it. Before it overwrites or deletes anything, it asks and takes a safety snapshot.\n\n${operandsHelp}\n\n` +
        `${directHelp} PATH then defaults to the whole folder, and no snapshot is taken.`,
    )
    .option("--prune", "also delete the managed items under PATH that have no file; without a stack, all such keys");

const createCheck = () =>
  new Command("check")
    .summary("validate a folder, offline")
    .description("Check a folder's files, as for a pull request. Needs no stack, Pulumi, token or network.")
    .argument("<folder>", "the directory that contains kv/")
    .option("--json", "print JSON")
    .addHelpText(
      "after",
      formatExamples(["consul-alicloud contents check ./consul"], "Exit code: 1 if the folder has an error."),
    );

const checkCommand = defineReport(createCheck, async ({ args: [folder] }) => (await import("./check")).check(folder));

/** @param overrides replace clients in tests */
export function createContentsCommand(overrides: Pick<DeploymentOptions, "cloud" | "consul"> = {}): Subcommand {
  const define = <Options extends OptionValues & ActionOptions>(
    action: Action,
    create: () => Command<[string[]], Options>,
  ) =>
    defineCommand(create, async ({ args: [operands], options, write }) => {
      const { runAction } = await import("./run");
      return runAction(action, operands, { ...options, ...overrides }, write);
    });

  return defineGroup(
    () =>
      new Command("contents")
        .summary("manage KV and config entries as code")
        .description(`Manage KV and config entries as code. See ${formatDocsPath("operations/contents.md")}.`),
    [checkCommand, define("pull", createPull), define("diff", createDiff), define("push", createPush)],
  );
}

/** @param example the words that follow the action */
function createAction(name: Action, example: string) {
  return withDeploymentOptions(new Command(name))
    .usage("[options] [stack] [folder] [path...]")
    .argument("[operands...]")
    .option("--without <prefix>", "skip keys with this prefix in this run; repeatable", collectValues)
    .option("--json", "print JSON, without values; a list if there are several folders")
    .addHelpText("after", formatExamples([`consul-alicloud contents ${name} ${example}`], exitCodes));
}
