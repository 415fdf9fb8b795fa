import { Command } from "@commander-js/extra-typings";
import type { DeploymentOptions } from "../../deployment/deployment";
import { defineCommand, formatExamples, Subcommand, throwAsUsageError } from "../../framework/command";
import { resolveAndPrintStack, withDeploymentOptions } from "../../framework/options";
import { waitForInterrupt } from "../../framework/signals";

const description = `Collect a debug bundle: the status, each server's journal, systemd units, disk usage and Consul \
state, and the pods with their logs. Read-only; nothing is left on the servers.

Secrets are redacted before they leave a server. Review the bundle before you share it, because logs contain host names \
and addresses.`;

const examples = formatExamples(
  ["consul-alicloud debug --stack prod", "consul-alicloud debug --stack prod --output incident.tar.gz"],
  "Exit code: 0 if the bundle was written, 2 if it could not be collected, 130 after Ctrl-C (no file is left).",
);

/** @param cloud replaces the ECS API in tests */
export function createDebugCommand(cloud?: DeploymentOptions["cloud"]): Subcommand {
  return defineCommand(
    () =>
      withDeploymentOptions(new Command("debug"))
        .summary("collect logs and state into a debug bundle")
        .description(description)
        .argument("[stack]", "same as --stack")
        .option("-o, --output <file>", "archive to write (default: consul-STACK-TIME.tar.gz)")
        .addHelpText("after", examples),

    async ({ args: [argument], options, write }) => {
      const stack = await resolveAndPrintStack(argument, options.stack);
      const { openDeployment } = await import("../../deployment/deployment");
      const { createBundle } = await import("./bundle");

      const creating = openDeployment(stack, { ...options, cloud })
        .then((deployment) => createBundle(deployment, options.output))
        .catch(throwAsUsageError);
      const bundle = await Promise.race([waitForInterrupt(), creating]);
      if (typeof bundle === "string") return 130;

      write(`${bundle.index}\n${bundle.file}\n`);
      return 0;
    },
  );
}
