import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { formatDocsPath } from "../../../lib/util/hints";
import { defineCommand, formatExamples, Streams, throwAsUsageError } from "../../framework/command";
import { resolveStack, withDeploymentOptions } from "../../framework/options";
import { showProgress } from "../../framework/output";
import { projectDir } from "../../project/paths";
import { printReport } from "../../report/define-report";

const description = `List the maintenance that is due on a deployed stack: certificates to renew, keys to rotate, and \
a Consul version that was merged but not deployed. Also shows whether the window of consul:maintenance is open.

Read-only, except with --apply, which is for a scheduled pipeline. Inside the window, --apply repeats the last update \
if something is due, and otherwise checks for drift. The command stops if the last update failed or differs from its \
commit. If the failed update was a renewal that --apply itself started, the command retries that renewal. A merged \
Consul patch release is installed only if no pipeline deploys the stack on merge. See \
${formatDocsPath("operations/maintenance.md")}.`;

const examples = formatExamples(
  ["consul-alicloud due --stack prod", "consul-alicloud due --stack prod --at 2027-06-01T02:30:00Z"],
  "Exit code: 0 if nothing is due, 1 if something is, 2 if the stack or, with --open, a stack file could not be read.\n" +
    "With --apply, 1 means that a person has to act: on drift, a failed update or a manual task.",
);

function parseTime(text: string): Date {
  const time = new Date(text);
  if (Number.isNaN(time.getTime())) throw new InvalidArgumentError("Expected a time such as 2027-06-01T02:30:00Z.");
  return time;
}

async function printOpenStacks(now: Date, write: Streams["write"]): Promise<number> {
  const { findStacksWithOpenWindow } = await import("./open-windows");
  const { stacks, errors } = findStacksWithOpenWindow(now);

  write(`${JSON.stringify(stacks)}\n`);
  for (const error of errors) showProgress(`due: ${error}`);
  return errors.length > 0 ? 2 : 0;
}

export const dueCommand = defineCommand(
  () =>
    withDeploymentOptions(new Command("due"))
      .summary("list renewals, rotations and upgrades that are due")
      .description(description)
      .argument("[stack]", "same as --stack")
      .option("--at <time>", "evaluate at this time instead of now", parseTime)
      .option("--open", "only list the stacks whose maintenance window is open, as JSON; reads just the stack files")
      .addOption(new Option("--apply", "inside the window, renew what is due or check for drift").conflicts("open"))
      .option("--patches", "install a merged patch release, even if a pipeline seems to deploy the stack")
      .option("--no-patches", "leave a merged patch release to the deploy job, and only report it")
      .option("--json", "print JSON")
      .addHelpText("after", examples),

  async (invocation) => {
    const { args, options, write } = invocation;
    const now = options.at ?? new Date();
    if (options.open) return printOpenStacks(now, write);

    const stack = await resolveStack(args[0], options.stack);
    const { openDeployment } = await import("../../deployment/deployment");
    const { reportDue } = await import("./report");

    const report = await openDeployment(stack, options)
      .then((deployment) => reportDue(deployment, now, { directory: projectDir, patches: options.patches }))
      .catch(throwAsUsageError);
    const exitCode = printReport(report, invocation);
    if (!options.apply) return exitCode;

    const { applyDue } = await import("./apply");
    return applyDue(report, projectDir);
  },
);
