// With `--run-program`, `refresh` and `destroy` run the program exactly as `up` does, and the engine does not tell it
// which one it is (docs/contributing/assumptions/pulumi.md#other-operations). So this reads the CLI's command line.

import * as pulumi from "@pulumi/pulumi";
import { basename } from "path";
import { hasExactArgs, listProcesses, ProcessEntry } from "../../lib/util/process-list";
import { getMonitor, hasEngine } from "./mocks";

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

/** By resource monitor, because the Automation API runs several inline programs in one process. */
const argsByMonitor = new WeakMap<object, readonly string[]>();

/** In any doubt, this is an update: one that skipped its health checks would be unsafe. */
export function getOperation(): Operation {
  return hasExactArgs() ? parseOperation(getCliArgs()) : parseSplitOperation(getCliArgs());
}

/** Whether the CLI saves or follows a plan, which the update must match exactly. */
export function usesPlan(): boolean {
  const isRequested = hasCliFlag("--save-plan", "--plan") || isCliSwitchOn("--strict");
  const isExperimental = /^(1|true)$/i.test(process.env.PULUMI_EXPERIMENTAL ?? "");
  const isUp = getCliArgs().some((arg) => arg === "up" || arg === "update");

  return isRequested || (isExperimental && isUp);
}

/** Whether the CLI has one of these flags, with any value. False if its command line is unknown. */
export function hasCliFlag(...flags: string[]): boolean {
  return getCliArgs().some((arg) => flags.some((flag) => isFlag(arg, flag)));
}

/** False if the CLI's command line is unknown. */
export function isCliSwitchOn(flag: string): boolean {
  return parseSwitch(getCliArgs(), flag);
}

/** As in the CLI, the last occurrence counts, and its value is one of Go's `strconv.ParseBool`. */
export function parseSwitch(args: readonly string[], flag: string): boolean {
  const last = args.filter((arg) => isFlag(arg, flag)).at(-1);
  return last !== undefined && !/=(0|f|false)$/i.test(last);
}

function isFlag(arg: string, flag: string): boolean {
  return arg === flag || arg.startsWith(`${flag}=`);
}

function getCliArgs(): readonly string[] {
  if (!hasEngine()) return [];

  const monitor = getMonitor();
  const args = argsByMonitor.get(monitor) ?? findCliArgs(listProcesses(), process.pid, pulumi.getStack());
  argsByMonitor.set(monitor, args);
  return args;
}

export function parseOperation(args: readonly string[]): Operation {
  const takesValue = (arg = "") => /^(--[^=]+|-[^-])$/.test(arg) && !globalSwitches.includes(arg);
  const command = args.find((arg, i) => operationsByCommand.has(arg) && !takesValue(args[i - 1]));

  return operationsByCommand.get(command ?? "") ?? "update";
}

/** For a command line that was split at every space. After a flag with a value, any word may be part of that value. */
export function parseSplitOperation(words: readonly string[]): Operation {
  const first = operationsByCommand.get(words.find((word) => !globalSwitches.includes(word)) ?? "");
  if (first !== undefined) return first;

  const [only = "update", ...others] = new Set(words.flatMap((word) => operationsByCommand.get(word) ?? []));
  return others.length === 0 ? only : "update";
}

/** @returns the arguments of the CLI that runs the program with this process ID. Empty if that is uncertain. */
export function findCliArgs(processes: readonly ProcessEntry[], pid: number, stack: string): readonly string[] {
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
  if (started.length === 0) return listAncestors(pid).find(isCli)?.args.slice(1) ?? [];

  // Stacks of different projects can have the same name.
  const operations = new Set(started.map(({ args }) => parseOperation(args.slice(1))));
  return operations.size === 1 ? (started[0]?.args.slice(1) ?? []) : [];
}

function isCli({ args: [program = ""] }: ProcessEntry): boolean {
  return /^pulumi(?!-(language|resource|analyzer)-)/.test(basename(program));
}

function runsInlineProgram({ args }: ProcessEntry, stack: string): boolean {
  const selectsStack = args.some((arg, i) => args[i - 1] === "--stack" && arg.split("/").at(-1) === stack);
  return selectsStack && args.some((arg) => arg.startsWith("--client="));
}
