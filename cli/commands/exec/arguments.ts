// What `exec` needs to know about a Consul command line. The arguments themselves are never changed.

import { formatCommand, formatDocsPath } from "../../../lib/util/hints";
import { UsageError } from "../../framework/command";

export interface CommandLine {
  /** The stack, if it was given as an argument. */
  readonly stack: string | undefined;
  /** The arguments after `consul`. */
  readonly args: readonly string[];
}

/** The flags whose value Consul reads from standard input if it is `-`, or from a file if it is `@FILE`. */
const dataFlag = /^--?(?:rules|config|filter|filename|from-token|kubernetes-ca-cert|f)=(.*)$/s;

/** The options that say where the command runs, and with which token. */
export interface Placement {
  readonly stack?: string | undefined;
  readonly server?: string | undefined;
  readonly node?: string | undefined;
  readonly asService?: string | undefined;
}

/** Parses `[STACK] [--] consul ARGUMENT...`. */
export function parseCommandLine(words: readonly string[], { stack, server, node, asService }: Placement): CommandLine {
  const hasStack = words[0] !== "consul";
  const [program, ...args] = hasStack ? words.slice(words[1] === "--" ? 2 : 1) : words;

  if (program !== "consul") {
    throw new UsageError(
      'the command must start with "consul", and options must come before it, as in: ' +
        formatCommand("exec", "--stack prod -- consul members"),
    );
  }
  if (args[0] === "leave" && server === undefined) {
    throw new UsageError("`consul leave` removes the server that it runs on. Choose that server with --server");
  }
  // Its list needs agent:read and service:read, which the tokens of --node lack.
  if (args[0] === "maint" && args.length === 1 && server === undefined) {
    throw new UsageError(
      `to list what is in maintenance mode, run \`${formatCommand("status", hasStack ? words[0] : stack)}\``,
    );
  }
  if (args[0] === "maint" && (server ?? node) === undefined && !args.some((arg) => /^--?h(elp)?$/.test(arg))) {
    throw new UsageError(
      "`consul maint` acts only on the node that it runs on. Choose an agent with --node, or a server with --server. " +
        `See ${formatDocsPath("operations/on-call.md#take-an-instance-out-of-rotation")}`,
    );
  }
  if (asService !== undefined && node === undefined) throw new UsageError("--as-service applies only with --node");

  return { stack: hasStack ? words[0] : undefined, args };
}

/** Whether Consul will read standard input. Reading it otherwise would hang on a pipe that nobody writes to. */
export function readsStandardInput(args: readonly string[]): boolean {
  return listDataArguments(args).some((value) => ["-", "/dev/stdin", "@/dev/stdin"].includes(value));
}

/** Returns the paths that are named as `@FILE` or `-flag=@FILE`. */
export function findFileReferences(args: readonly string[]): string[] {
  return listDataArguments(args)
    .filter((value) => value.startsWith("@") && value !== "@/dev/stdin")
    .map((value) => value.slice(1));
}

/** Returns the arguments and flag values that may name a source of data. */
function listDataArguments(args: readonly string[]): string[] {
  // These commands take only keys, and `-` is a common separator.
  if (args[0] === "kv" && ["get", "delete", "export"].includes(args[1] ?? "")) return [];

  return args
    .filter((_, i) => !/^--?description$/.test(args[i - 1] ?? ""))
    .map((arg) => dataFlag.exec(arg)?.[1] ?? arg);
}
