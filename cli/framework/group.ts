import { Command, CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import type { Subcommand } from "./command";

/**
 * Combines actions, each with its own arguments, options and help, into a command such as `server`. Options may come
 * before the action word, so an option must have the same flags and parser in every action that has it.
 * @param create the group's name and help, without options
 */
export function defineGroup(create: () => Command, actions: readonly Subcommand[]): Subcommand {
  return {
    create: () => {
      const group = create().usage("<command> [options]").allowExcessArguments();
      group.configureHelp({ subcommandTerm: (action) => action.name() });
      for (const action of actions) addAction(group, action.create());

      return group
        .hook("preAction", () => void selectAction(group, actions))
        .hook("preSubcommand", (_, action) => passOptions(group, action));
    },

    run: (group, write) => {
      const { action, parsed } = selectAction(group, actions);
      return action.run(parsed, write);
    },
  };
}

/** @throws if the command line names none of the actions */
function selectAction(
  group: CommandUnknownOpts,
  actions: readonly Subcommand[],
): { action: Subcommand; parsed: Command<unknown[]> } {
  const [word] = group.args;
  const names = group.commands.map((command) => command.name());
  const index = names.indexOf(word ?? "");

  const action = actions[index];
  if (action !== undefined) return { action, parsed: group.commands[index] as Command<unknown[]> };

  const problem = word === undefined ? "missing command" : `unknown command '${word}'`;
  return group.error(`${problem}. Choose one of ${names.join(", ")}`);
}

/** The group parses the options of all its actions, wherever they are on the command line. */
function addAction(group: Command, action: Command<unknown[]>): void {
  group.addCommand(action);

  for (const option of action.options.filter((candidate) => !hasOption(group, candidate))) {
    const hidden = new Option(option.flags).hideHelp();
    group.addOption(Object.assign(hidden, { parseArg: option.parseArg }));
  }
}

function passOptions(group: CommandUnknownOpts, action: CommandUnknownOpts): void {
  for (const option of group.options) {
    const key = option.attributeName();
    const flag = `--${option.name()}`;
    if (group.getOptionValueSource(key) !== "cli") continue;

    if (hasOption(action, option)) {
      action.setOptionValueWithSource(key, group.getOptionValue(key), "cli");
    } else {
      const owners = group.commands.filter((command) => hasOption(command, option));
      group.error(`${flag} applies only to ${owners.map((owner) => owner.name()).join(", ")}`);
    }
  }
}

function hasOption(command: CommandUnknownOpts, option: Option): boolean {
  return command.options.some(({ long }) => long === option.long);
}
