import { Command, Option } from "@commander-js/extra-typings";
import { formatDocsPath } from "../../../lib/util/hints";
import { defineCommand, formatExamples, throwAsUsageError, UsageError } from "../../framework/command";
import { resolveStack, stackOption } from "../../framework/options";
import { stdoutHasColours } from "../../framework/output";

const description = `List the resources that this project's program would create for a stack, and check them with the \
policy pack. In a clone, also compare them with the snapshot in test/expected.

The program runs against mock providers, so no account or network is needed. IDs and keys are fake and secrets are \
masked. Encrypted settings cannot be read; the preview names them.

With --live, this command is the check for pull requests: it runs \`pulumi preview\` with the policy pack against the \
deployed stack, and fails if a server, disk, key or backup would be replaced or deleted. See \
${formatDocsPath("operations/pipelines.md")}.`;

const examples = formatExamples(
  [
    "consul-alicloud preview --stack prod",
    "consul-alicloud preview --stack dev --full",
    "consul-alicloud preview --stack prod --live",
  ],
  "Exit code: 0 on success, 1 on a policy violation, 2 if the stack or its settings are invalid.\n" +
    "With --live: 1 if the preview failed or is destructive, 2 if Pulumi is missing or the forge's API failed.\n" +
    "Set NO_COLOR to turn colours off.",
);

export const previewCommand = defineCommand(
  () =>
    new Command("preview")
      .summary("preview a stack offline, or check it for a pull request")
      .description(description)
      .argument("[stack]", "same as --stack")
      .addOption(stackOption())
      .option("--full", "also show each resource's inputs and generated files")
      .addOption(new Option("--live", "compare with the deployed stack, using your credentials").conflicts("full"))
      .option("--comment", "with --live, in a pipeline: post the result on the pull request")
      .option("--allow-replacement", "with --live: act as if the pull request had the label allow-replacement")
      .option("--allow-token-removal", "with --live: act as if the pull request had the label allow-token-removal")
      .option("--json", "print JSON")
      .addHelpText("after", examples),

  async ({ args: [argument], options, write }) => {
    const reference = await resolveStack(argument, options.stack);
    if (options.live) {
      const { checkLivePreview } = await import("./live");
      return checkLivePreview(reference, options, write);
    }
    if (options.comment ?? options.allowReplacement) {
      throw new UsageError("--comment and --allow-replacement need --live");
    }
    if (options.allowTokenRemoval) throw new UsageError("--allow-token-removal needs --live");

    const { stableJson } = await import("../../../lib/util/stable-json");
    const { formatPreview } = await import("./format");
    const { preview } = await import("./preview");

    const result = await preview(reference).catch(throwAsUsageError);

    write(
      options.json ? stableJson(result) : formatPreview(result, { full: options.full, colours: stdoutHasColours() }),
    );
    return result.violations.length > 0 ? 1 : 0;
  },
);
