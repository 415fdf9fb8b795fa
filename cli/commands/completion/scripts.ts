import { shellQuote } from "../../../lib/consul/commands";
import type { Subcommand } from "../../framework/command";

// Commander has no shell completion, so these static scripts are generated from its command definitions. They start no
// process on Tab. Stack names come from the Pulumi.*.yaml files in the working directory.

interface OptionSpec {
  readonly name: string;
  readonly short: string | undefined;
  /** The placeholder of the option's value, such as "directory". Undefined for a boolean option. */
  readonly value: string | undefined;
  readonly description: string;
}

interface CommandSpec {
  readonly name: string;
  readonly summary: string;
  /** Whether the command takes a stack as a positional argument. */
  readonly takesStack: boolean;
  readonly options: readonly OptionSpec[];
}

export function describeCommands(subcommands: readonly Subcommand[]): CommandSpec[] {
  return subcommands.map((subcommand) => {
    const command = subcommand.create();
    const options = command.createHelp().visibleOptions(command);

    return {
      name: command.name(),
      summary: command.summary(),
      takesStack: command.usage().includes("[stack]"),
      options: options.map((option) => ({
        name: option.name(),
        short: option.short?.slice(1),
        value: /<(.+)>/.exec(option.flags)?.[1],
        description: option.description,
      })),
    };
  });
}

function generateBash(commands: readonly CommandSpec[]): string {
  const quoteWords = (words: readonly string[]) => shellQuote(words.join(" "));

  /** A `case` pattern that matches "COMMAND OPTION" for the selected options. */
  const matchOptions = (isSelected: (option: OptionSpec) => boolean) =>
    commands
      .flatMap((command) =>
        command.options.filter(isSelected).flatMap(({ name, short }) => {
          const flags = short === undefined ? [`--${name}`] : [`--${name}`, `-${short}`];
          return flags.map((flag) => `${command.name}\\ ${flag}`);
        }),
      )
      .join(" | ");

  const cases = commands.map(({ name, takesStack, options }) => {
    const flags = quoteWords(options.map((option) => `--${option.name}`));
    return `    ${name}) options=${flags} stacks=${takesStack ? "yes" : ""} ;;`;
  });

  // With `-o default`, bash completes file names if the function offers nothing.
  return `# bash: consul-alicloud completion bash
_consul_alicloud() {
  local word=\${COMP_WORDS[COMP_CWORD]} command=\${COMP_WORDS[1]} options='' stacks='' names='' file
  COMPREPLY=()
  if [ "$COMP_CWORD" -eq 1 ]; then
    COMPREPLY=($(compgen -W ${quoteWords(commands.map(({ name }) => name))} -- "$word"))
    return
  fi
  case "$command" in
${cases.join("\n")}
  esac
  case "$command \${COMP_WORDS[COMP_CWORD - 1]}" in
    ${matchOptions(({ value }) => value === "stack")}) stacks=yes ;;
    ${matchOptions(({ value }) => value !== undefined && value !== "stack")}) return ;;
  esac
  if [ -n "$stacks" ]; then
    for file in Pulumi.*.yaml; do
      [ -e "$file" ] || continue
      file=\${file#Pulumi.}
      # compgen evaluates its word list, so skip names that are not valid stack names.
      case "\${file%.yaml}" in *[!A-Za-z0-9._-]*) continue ;; esac
      names="$names \${file%.yaml}"
    done
  fi
  case "$word" in
    -*) names=$options ;;
  esac
  COMPREPLY=($(compgen -W "$names" -- "$word"))
}
complete -o default -F _consul_alicloud consul-alicloud
`;
}

function generateZsh(commands: readonly CommandSpec[]): string {
  const escape = (text: string) => text.replace(/[\\[\]:]/g, "\\$&");
  const completers: Readonly<Record<string, string>> = {
    directory: "_files -/",
    file: "_files",
    stack: "_consul_alicloud_stacks",
  };

  const formatOption = ({ name, value, description }: OptionSpec) => {
    if (value === undefined) return `--${name}[${escape(description)}]`;
    return `--${name}=[${escape(description)}]:${value}:${completers[value] ?? " "}`;
  };

  const cases = commands.map(({ name, takesStack, options }) => {
    const specs = options.map(formatOption);
    if (takesStack) specs.push("1:stack:_consul_alicloud_stacks");
    return `    ${name}) _arguments ${specs.map(shellQuote).join(" ")} ;;`;
  });

  return `#compdef consul-alicloud
_consul_alicloud_stacks() {
  local -a stacks
  stacks=(Pulumi.*.yaml(N))
  stacks=(\${\${stacks#Pulumi.}%.yaml})
  compadd -a stacks
}
_consul_alicloud() {
  local -a subcommands
  subcommands=(${commands.map(({ name, summary }) => shellQuote(`${name}:${escape(summary)}`)).join(" ")})
  if (( CURRENT == 2 )); then
    _describe command subcommands
    return
  fi
  shift words
  (( CURRENT-- ))
  case $words[1] in
${cases.join("\n")}
  esac
}
compdef _consul_alicloud consul-alicloud
# If zsh autoloaded this file from fpath, it expects completions now.
if [ "$funcstack[1]" = _consul_alicloud ]; then _consul_alicloud; fi
`;
}

function generateFish(commands: readonly CommandSpec[]): string {
  const quote = (text: string) => `'${text.replace(/[\\']/g, "\\$&")}'`;
  const complete = "complete -c consul-alicloud";
  const stackCompleter = "-a '(__consul_alicloud_stacks)'";
  const completers: Readonly<Record<string, string>> = {
    directory: "-r -F",
    file: "-r -F",
    stack: `-x ${stackCompleter}`,
  };

  const formatOption = ({ name, short, value, description }: OptionSpec) => {
    const words = [`-l ${name}`];
    if (short !== undefined) words.push(`-s ${short}`);
    if (value !== undefined) words.push(completers[value] ?? "-x");
    return `${words.join(" ")} -d ${quote(description)}`;
  };

  const lines = commands.flatMap(({ name, summary, takesStack, options }) => {
    const rules = options.map(formatOption);
    if (takesStack) rules.push(`${stackCompleter} -d stack`);

    return [
      `${complete} -n __fish_use_subcommand -a ${name} -d ${quote(summary)}`,
      ...rules.map((rule) => `${complete} -n '__fish_seen_subcommand_from ${name}' ${rule}`),
    ];
  });

  return `# fish: consul-alicloud completion fish
function __consul_alicloud_stacks
    for file in Pulumi.*.yaml
        string replace -r '^Pulumi\\.(.*)\\.yaml$' '$1' -- $file
    end
end
${complete} -f
${lines.join("\n")}
`;
}

export const generators = { bash: generateBash, zsh: generateZsh, fish: generateFish };
