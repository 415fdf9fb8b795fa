import { Command } from "@commander-js/extra-typings";
import type { DeploymentOptions } from "../../deployment/deployment";
import { defineCommand, formatExamples, Subcommand, throwAsUsageError } from "../../framework/command";
import { resolveAndPrintStack, withDeploymentOptions, withStackArgument } from "../../framework/options";
import { waitForInterrupt } from "../../framework/signals";
import { defaultLines, parseLines, parseSince, parseUnit } from "./options";

const description = `Print the log of a server: its journal on ECS, its pod's log on Kubernetes, or its log file in a \
local cluster. Works while Consul is down or restarting. Read-only.

Secrets are redacted as in a debug bundle. No route into the VPC is needed.`;

const examples = formatExamples(
  [
    "consul-alicloud logs consul-1 --stack prod",
    "consul-alicloud logs consul-1 --since 2h --follow",
    "consul-alicloud logs consul-2 --unit consul-snapshot --lines 20",
    "consul-alicloud logs consul-server-0 --previous --json",
  ],
  "Exit code: 0 if the log was read, 2 if it could not be read, 130 after Ctrl-C.",
);

/**
 * @param cloud replaces the ECS API in tests
 * @param waitForStop replaces Ctrl-C in tests
 */
export function createLogsCommand(cloud?: DeploymentOptions["cloud"], waitForStop = waitForInterrupt): Subcommand {
  return defineCommand(
    () =>
      withDeploymentOptions(withStackArgument(new Command("logs"), ["<server>"]))
        .summary("print the log of a server")
        .description(description)
        .argument("<server>", "name of the server, as shown by status")
        .option(
          "-n, --lines <count>",
          `print the last lines (default: ${defaultLines}, or all with --since)`,
          parseLines,
        )
        .option("--since <time>", "start at a time ago, such as 90s, 10m, 2h or 1d, or at an RFC 3339 time", (text) =>
          parseSince(text, new Date()),
        )
        .option("-f, --follow", "keep printing new lines until Ctrl-C")
        .option(
          "-u, --unit <name>",
          'ECS only: a systemd unit, or "all" for those of Consul (default: consul)',
          parseUnit,
        )
        .option("--previous", "Kubernetes only: the log of the container before its last restart")
        .option("--json", "print one JSON object per line")
        .addHelpText("after", examples),

    async ({ args: [server], options, write }) => {
      const stack = await resolveAndPrintStack(undefined, options.stack);
      const { openDeployment } = await import("../../deployment/deployment");
      const { printLogs } = await import("./logs");

      const stop = new AbortController();
      const printing = openDeployment(stack, { ...options, cloud })
        .then((deployment) => printLogs(deployment, server, options, write, stop.signal))
        .catch(throwAsUsageError);
      const signal = await Promise.race([waitForStop(), printing]);
      stop.abort();

      return signal === undefined || signal === "SIGPIPE" ? 0 : 130;
    },
  );
}
