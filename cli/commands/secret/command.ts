import { Command } from "@commander-js/extra-typings";
import { defineCommand, formatExamples, Subcommand, throwAsUsageError, UsageError } from "../../framework/command";
import { resolveAndPrintStack, resolveStack, withDeploymentOptions, withStackArgument } from "../../framework/options";
import { formatEnvironment, formatSecret } from "./format";

const examples = formatExamples(
  [
    "consul-alicloud secret appTokens.billing --stack prod",
    "consul-alicloud secret local --env orders > .local/orders.env",
  ],
  "Exit code: 0 on success, otherwise 2.",
);

export const secretCommand: Subcommand = defineCommand(
  () =>
    withDeploymentOptions(withStackArgument(new Command("secret"), ["<name>"], "env"))
      .summary("print a token or a key")
      .description("Print a secret output, even if the stack does not export it.")
      .argument("[name]", "such as managementToken")
      .option("--env <application>", "instead, print the variables and the token of an application outside Kubernetes")
      .option("--json", "print JSON")
      .addHelpText("after", examples),

  async ({ args: [name], options, write }) => {
    const { env, json = false } = options;
    if (name === undefined && env === undefined) throw new UsageError("missing a secret's name, or --env APPLICATION");

    const stack = await (options.stack === undefined ? resolveAndPrintStack : resolveStack)(undefined, options.stack);
    const { readOutputs } = await import("../../deployment/stack");

    const outputs = await readOutputs(stack, options).catch(throwAsUsageError);
    const text =
      env === undefined ? formatSecret(stack, outputs, name ?? "", json) : formatEnvironment(stack, outputs, env, json);
    write(`${text}\n`);
    return 0;
  },
);
