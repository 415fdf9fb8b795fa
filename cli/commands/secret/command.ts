import { Command } from "@commander-js/extra-typings";
import { defineCommand, formatExamples, Subcommand, throwAsUsageError } from "../../framework/command";
import { resolveAndPrintStack, resolveStack, withDeploymentOptions, withStackArgument } from "../../framework/options";
import { formatSecret } from "./format";

const examples = formatExamples(
  ["consul-alicloud secret appTokens.billing --stack prod"],
  "Exit code: 0 on success, otherwise 2.",
);

export const secretCommand: Subcommand = defineCommand(
  () =>
    withDeploymentOptions(withStackArgument(new Command("secret"), ["<name>"]))
      .summary("print a token or a key")
      .description("Print a secret output, even if the stack does not export it.")
      .argument("<name>", "such as managementToken")
      .addHelpText("after", examples),

  async ({ args: [name], options, write }) => {
    const stack = await (options.stack === undefined ? resolveAndPrintStack : resolveStack)(undefined, options.stack);
    const { readOutputs } = await import("../../deployment/stack");

    const outputs = await readOutputs(stack, options).catch(throwAsUsageError);
    write(`${formatSecret(stack, outputs, name)}\n`);
    return 0;
  },
);
