import { Command } from "@commander-js/extra-typings";
import { runCli, Streams, Subcommand } from "../../../cli/framework/command";

/** Runs one subcommand in this process, as `consul-alicloud NAME ARGS...` would. @returns its exit code */
export function runCommand(
  subcommand: Subcommand,
  args: readonly string[],
  write: Streams["write"],
  writeError: Streams["writeError"],
): Promise<number> {
  const argv = [subcommand.create().name(), ...args];
  return runCli(new Command("consul-alicloud"), [subcommand], argv, { write, writeError });
}
