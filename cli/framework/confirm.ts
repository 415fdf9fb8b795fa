import { Command, OptionValues } from "@commander-js/extra-typings";
import { createInterface } from "readline/promises";
import { UsageError } from "./command";

/** Adds the options of a command that shows a plan before it changes anything. */
export function withPlanOptions<Args extends unknown[], Options extends OptionValues>(command: Command<Args, Options>) {
  return command
    .option("-y, --yes", "apply the plan without asking")
    .option("--dry-run", "show the plan and change nothing");
}

/**
 * Asks a yes-or-no question on the terminal. Ctrl-C and Ctrl-D mean no.
 * @throws UsageError if there is no terminal
 */
export async function confirm(question: string): Promise<boolean> {
  if (!process.stdin.isTTY) {
    throw new UsageError("cannot ask for confirmation without a terminal. Pass --yes to apply the plan");
  }

  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  const closed = new Promise<string>((resolve) => terminal.once("close", () => resolve("")));
  try {
    const answer = await Promise.race([closed, terminal.question(`${question} [y/N] `).catch(() => "")]);
    return /^y(es)?$/i.test(answer.trim());
  } finally {
    terminal.close();
  }
}
