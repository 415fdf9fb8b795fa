import { Argument, Command } from "@commander-js/extra-typings";
import type { TransportOptions } from "../../deployment/server-transport";
import { defineCommand, formatExamples, Subcommand, throwAsUsageError } from "../../framework/command";
import { withPlanOptions } from "../../framework/confirm";
import { resolveStack, withDeploymentOptions } from "../../framework/options";
import { actions, parseRequest } from "./request";

const description = `Restart, replace or remove Consul servers. A server stops only while the others are healthy and \
keep quorum without it. If the command is interrupted, run it again to resume.

  restart [SERVER...]   restart Consul, or start it if it is stopped. Default: all servers, one at a time
  replace SERVER        rebuild a server from the others. Its data directory is kept as a copy
                        With --address: recreate it in another zone, and delete its instance and disk
  remove SERVER SERVER  go from five servers to three. On ECS, deletes their instances and disks

replace and remove take a snapshot first.`;

const examples = formatExamples(
  [
    "consul-alicloud server restart --stack prod",
    "consul-alicloud server replace consul-2 --stack prod",
    "consul-alicloud server replace consul-2 --zone cn-hangzhou-k --vswitch vsw-bp1example --address 10.16.190.100",
    "consul-alicloud server remove consul-4 consul-5 --stack prod --dry-run",
  ],
  "Exit code: 0 on success, 1 if a step failed or you declined, 2 if the command could not start, 130 if interrupted.",
);

/** @param cloud replaces the ECS API in tests */
export function createServerCommand(cloud?: TransportOptions["cloud"]): Subcommand {
  return defineCommand(
    () =>
      withPlanOptions(withDeploymentOptions(new Command("server")))
        .summary("restart, replace or remove servers without losing quorum")
        .description(description)
        .addArgument(new Argument("<action>", "what to do").choices(actions))
        .argument("[servers...]", "names of servers, as `status` shows them")
        .option("--address <ip>", "replace only: the server's new address")
        .option("--zone <id>", "with --address, on ECS: the new zone")
        .option("--vswitch <id>", "with --address, on ECS: a vSwitch in that zone")
        .option("--vswitch-cidr <cidr>", "with --vswitch: its CIDR block, to validate the address")
        .option("--json", "print JSON")
        .addHelpText("after", examples),

    async ({ args: [action, servers], options, write }) => {
      const request = parseRequest(action, servers, options);

      const stack = await resolveStack(undefined, options.stack);
      const [{ runOperation }, { createOperation }] = await Promise.all([
        import("../../operation/runner"),
        import("./plan"),
      ]);
      const operation = await createOperation(stack, request, { ...options, cloud }).catch(throwAsUsageError);

      return runOperation(operation, options, write);
    },
  );
}
