// With `--run-program`, `refresh` and `destroy` run the program exactly as `up` does, and the engine does not tell it
// which one it is (docs/contributing/assumptions/pulumi.md#other-operations). So this reads the CLI's command line.

import { basename } from "path";
import { hasExactArgs, listProcesses, ProcessEntry, readProcessContext } from "../../lib/util/process-list";

/** Each of these can be a preview too. */
export type Operation = "update" | "refresh" | "destroy";

/** The commands that run a program, and their aliases. */
export const operationsByCommand: ReadonlyMap<string, Operation> = new Map([
  ["up", "update"],
  ["update", "update"],
  ["preview", "update"],
  ["pre", "update"],
  ["watch", "update"],
  ["refresh", "refresh"],
  ["destroy", "destroy"],
  ["down", "destroy"],
  ["dn", "destroy"],
]);

/** Any other flag before the command takes the next argument as its value. */
export const globalSwitches: readonly string[] = [
  "--disable-integrity-checking",
  "--emoji",
  "-e",
  "--fully-qualify-stack-names",
  "-Q",
  "--logflow",
  "--logtostderr",
  "--non-interactive",
];

/** The `pulumi` process that runs a program. */
export interface Cli {
  /** In any doubt, this is an update: one that skipped its health checks would be unsafe. */
  readonly operation: Operation;
  /** Empty if they are unknown. */
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** Set for an inline program, which does not run in its project. */
  readonly cwd?: string;
}

/** @param stack undefined under mocks, which have no CLI */
export function findCli(stack: string | undefined): Cli {
  if (stack === undefined) return { operation: "update", args: [], env: {} };

  const [cli, ...others] = findCliProcesses(listProcesses(), process.pid, stack);
  const args = cli?.args.slice(1) ?? [];
  const operation = hasExactArgs() ? parseOperation(args) : parseSplitOperation(args);

  // A workspace gives its `envVars`, such as the backend, only to the CLI.
  const isOwnChild = cli !== undefined && others.length === 0 && runsInlineProgram(cli, stack);
  return {
    operation,
    args: others.length === 0 ? args : [],
    env: process.env,
    ...(isOwnChild && readProcessContext(cli.pid)),
  };
}

/** Whether the CLI saves or follows a plan, which the update must match exactly. */
export function usesPlan(cli: Cli): boolean {
  const isRequested = ["--save-plan", "--plan", "--strict"].some((flag) => readFlag(cli, flag));
  const isExperimental = /^(1|true)$/i.test(cli.env.PULUMI_EXPERIMENTAL ?? "");
  const isUp = cli.args.some((arg) => arg === "up" || arg === "update");

  return isRequested || (isExperimental && isUp);
}

/**
 * As in the CLI, the last occurrence counts, and then the flag's environment variable.
 * @param letter its short form, which can follow other switches, as in `-yr`
 * @returns undefined if it is not set, and false if its value is false for Go's `strconv.ParseBool`
 */
export function readFlag({ args, env }: Pick<Cli, "args" | "env">, flag: string, letter?: string): boolean | undefined {
  const pattern = new RegExp(`^${flag}(=|$)` + (letter ? `|^-[defjQry]*${letter}` : ""));
  const variable = `PULUMI_OPTION_${flag.slice(2).replaceAll("-", "_").toUpperCase()}`;

  const value = args.filter((arg) => pattern.test(arg)).at(-1) ?? env[variable];
  return value ? !/(^|=)(0|f|false)$/i.test(value) : undefined;
}

/** Returns the value of each occurrence of a flag that can be repeated. */
export function readFlagValues({ args }: Pick<Cli, "args">, flag: string, letter: string): string[] {
  const pattern = new RegExp(`^(?:${flag}(?:=|$)|-[defjQry]*${letter}=?)(.*)`);

  return args.flatMap((arg, index) => {
    const value = pattern.exec(arg)?.[1];
    return (value === "" ? args[index + 1] : value) ?? [];
  });
}

/** As in the CLI, even a flag counts as the value of the one before it: `--yes --skip-preview refresh`. */
export function parseOperation([first, ...rest]: readonly string[]): Operation {
  if (first === undefined) return "update";

  const takesValue = /^(--[^=]+|-[^-])$/.test(first) && !globalSwitches.includes(first);
  return operationsByCommand.get(first) ?? parseOperation(takesValue ? rest.slice(1) : rest);
}

/** For a command line that was split at every space. After a flag with a value, any word may be part of that value. */
export function parseSplitOperation(words: readonly string[]): Operation {
  const first = operationsByCommand.get(words.find((word) => !globalSwitches.includes(word)) ?? "");
  if (first !== undefined) return first;

  const [only = "update", ...others] = new Set(words.flatMap((word) => operationsByCommand.get(word) ?? []));
  return others.length === 0 ? only : "update";
}

/** @returns the CLIs that may be running the program with this process ID. Empty if their operations differ. */
export function findCliProcesses(processes: readonly ProcessEntry[], pid: number, stack: string): ProcessEntry[] {
  const byPid = new Map(processes.map((entry) => [entry.pid, entry]));

  function listAncestors(start: number): ProcessEntry[] {
    const ancestors: ProcessEntry[] = [];
    let parent = byPid.get(byPid.get(start)?.parentPid ?? -1);
    while (parent !== undefined && !ancestors.includes(parent)) {
      ancestors.push(parent);
      parent = byPid.get(parent.parentPid);
    }
    return ancestors;
  }

  // An inline program starts the CLI itself. Any other program, and a plugin, is started by it.
  const started = processes
    .filter((entry) => isCli(entry) && runsInlineProgram(entry, stack))
    .filter((entry) => listAncestors(entry.pid).some((ancestor) => ancestor.pid === pid));
  if (started.length === 0) return listAncestors(pid).filter(isCli).slice(0, 1);

  // Stacks of different projects can have the same name.
  const operations = new Set(started.map(({ args }) => parseOperation(args.slice(1))));
  return operations.size === 1 ? started : [];
}

function isCli({ args: [program = ""] }: ProcessEntry): boolean {
  return /^pulumi(?!-(language|resource|analyzer)-)/.test(basename(program));
}

function runsInlineProgram({ args }: ProcessEntry, stack: string): boolean {
  const selectsStack = args.some((arg, i) => args[i - 1] === "--stack" && arg.split("/").at(-1) === stack);
  return selectsStack && args.some((arg) => arg.startsWith("--client="));
}
