import { Command } from "@commander-js/extra-typings";
import { version } from "../package.json";
import { createAdoptCommand } from "./commands/adopt/command";
import { createCompletionCommand } from "./commands/completion/command";
import { composeCommand } from "./commands/compose/command";
import { createContentsCommand } from "./commands/contents/command";
import { createDebugCommand } from "./commands/debug/command";
import { createDoctorCommand } from "./commands/doctor/command";
import { dueCommand } from "./commands/due/command";
import { createExecCommand } from "./commands/exec/command";
import { createInitCommand } from "./commands/init/command";
import { createLogsCommand } from "./commands/logs/command";
import { mirrorCommand } from "./commands/mirror/command";
import { peerCommand } from "./commands/peer/command";
import { previewCommand } from "./commands/preview/command";
import { recoverCommand } from "./commands/recover/command";
import { createRotateCommand } from "./commands/rotate/command";
import { secretCommand } from "./commands/secret/command";
import { createServerCommand } from "./commands/server/command";
import { createSnapshotCommand } from "./commands/snapshot/command";
import { startCommand } from "./commands/start/command";
import { createStatusCommand } from "./commands/status/command";
import { createUiCommand } from "./commands/ui/command";
import { createVerifyCommand } from "./commands/verify/command";
import { formatExamples, runCliAndExit, Subcommand } from "./framework/command";

// Each command.ts holds only a definition and imports its implementation when it runs. Loading Pulumi takes most of a
// second, which --help and usage errors should not wait for.

export const subcommands: readonly Subcommand[] = [
  ...listUnder("Set up a cluster:", [
    createInitCommand(),
    createDoctorCommand(),
    createVerifyCommand(),
    previewCommand,
    createAdoptCommand(),
    mirrorCommand,
  ]),
  ...listUnder("Inspect:", [
    createStatusCommand(),
    createLogsCommand(),
    createDebugCommand(),
    dueCommand,
    createUiCommand(),
    secretCommand,
  ]),
  ...listUnder("Operate:", [
    createExecCommand(),
    createContentsCommand(),
    createRotateCommand(),
    createServerCommand(),
    peerCommand,
  ]),
  ...listUnder("Back up and recover:", [createSnapshotCommand(), recoverCommand]),
  ...listUnder("Work on this machine:", [startCommand, composeCommand, createCompletionCommand(() => subcommands)]),
];

/** Puts commands under a heading in --help. */
function listUnder(heading: string, commands: readonly Subcommand[]): Subcommand[] {
  return commands.map(({ create, run }) => ({ create: () => create().helpGroup(heading), run }));
}

export function createProgram(): Command {
  const examples = [
    "consul-alicloud start --check",
    "consul-alicloud status --stack prod",
    "consul-alicloud help contents",
  ];

  return new Command("consul-alicloud")
    .description("Run and operate HashiCorp Consul on Alibaba Cloud with Pulumi.")
    .version(version)
    .commandsGroup("Get help:")
    .helpCommand(true)
    .addHelpText("after", formatExamples(examples, "In a clone, `npm run COMMAND -- OPTIONS` does the same."));
}

export function main(): void {
  runCliAndExit(createProgram(), subcommands);
}
