import { Command } from "@commander-js/extra-typings";
import { defineCommand, formatExamples, throwAsUsageError } from "../../framework/command";
import { resolveStack, stackOption } from "../../framework/options";
import { stdoutHasColours } from "../../framework/output";

const description = `List the resources that this project's program would create for a stack, and check them with the \
policy pack. In a clone, also compare them with the snapshot in test/expected.

The program runs against mock providers, so no account or network is needed. IDs and keys are fake and secrets are masked. \
Encrypted settings cannot be read; the preview names them.`;

const examples = formatExamples(
  ["consul-alicloud preview --stack prod", "consul-alicloud preview --stack dev --full"],
  "Exit code: 0 on success, 1 on a policy violation, 2 if the stack or its settings are invalid.\nSet NO_COLOR to turn colours off.",
);

export const previewCommand = defineCommand(
  () =>
    new Command("preview")
      .summary("preview a stack offline, with mock providers")
      .description(description)
      .argument("[stack]", "same as --stack")
      .addOption(stackOption())
      .option("--full", "also show each resource's inputs and generated files")
      .option("--json", "print JSON")
      .addHelpText("after", examples),

  async ({ args: [argument], options, write }) => {
    // A fully qualified name, org/project/stack, has the same stack file as its last part.
    const stack = (await resolveStack(argument, options.stack)).replace(/^.*\//, "");
    const { stableJson } = await import("../../../lib/consul/node");
    const { formatPreview } = await import("./format");
    const { preview } = await import("./preview");

    const result = await preview(stack).catch(throwAsUsageError);

    write(
      options.json ? stableJson(result) : formatPreview(result, { full: options.full, colours: stdoutHasColours() }),
    );
    return result.violations.length > 0 ? 1 : 0;
  },
);
