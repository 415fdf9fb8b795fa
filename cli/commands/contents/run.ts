// Parses the operands of `contents`, loads the stack and its folders, and runs `pull`, `diff` or `push`.

import { formatSection } from "../../../lib/contents/format";
import { TransportOptions } from "../../deployment/server-transport";
import { readStack, StackOptions } from "../../deployment/stack";
import { UsageError } from "../../framework/command";
import { showProgress } from "../../framework/output";
import { listStackNames } from "../../project/stack-file";
import { connect, loadFolders, Report } from "./context";
import { diff } from "./diff";
import { pull } from "./pull";
import { push } from "./push";
import { kindOfPath, select } from "./selection";

type Action = "pull" | "diff" | "push";

/** What an action applies to. */
interface Target {
  readonly stack: string | undefined;
  readonly folder: string | undefined;
  readonly paths: readonly string[];
}

interface ActionOptions extends StackOptions, TransportOptions {
  readonly names?: boolean;
  readonly overwrite?: boolean;
  readonly prune?: boolean;
  readonly without?: readonly string[];
}

const pathHint = "A PATH is relative to the folder and starts with kv, entries, queries or services";

/**
 * Splits `[stack] [folder] [path...]`. With `--stack`, no operand is a stack.
 * @throws UsageError if there are several folders, or if `push` has no path
 */
export function parseOperands(action: Action, operands: readonly string[], stackOption: string | undefined): Target {
  const [first] = operands;
  const startsWithStack = stackOption === undefined && first !== undefined && isStackOperand(first);
  const rest = startsWithStack ? operands.slice(1) : operands;

  const paths = rest.filter((operand) => kindOfPath(operand) !== undefined);
  const folders = rest.filter((operand) => kindOfPath(operand) === undefined);
  if (folders.length > 1) throw new UsageError(`expected one folder, got ${folders.join(", ")}. ${pathHint}`);
  if (action === "push" && paths.length === 0) throw new UsageError(`push needs a PATH. ${pathHint}`);

  return { stack: startsWithStack ? first : undefined, folder: folders[0], paths };
}

/**
 * Whether the first operand names a stack. It does unless it looks like a PATH. If it is both, as with an existing
 * stack called `services`, it is read as the stack.
 */
function isStackOperand(operand: string): boolean {
  const looksLikePath = kindOfPath(operand) !== undefined;
  return !looksLikePath || listStackNames().includes(operand);
}

/** @returns one report per folder */
export async function runAction(
  action: Action,
  target: Target & { readonly stack: string },
  options: ActionOptions,
): Promise<Report[]> {
  const stack = await readStack(target.stack, options);
  const desired = loadFolders(stack, target.folder, action === "pull");
  for (const line of formatSection("Check these files:", desired.warnings)) showProgress(line);

  const client = connect(stack, options);
  const context = { client, desired, selection: select(desired, target.paths, options.without ?? []) };
  showProgress(`reading the contents of ${stack.name}`);

  if (action === "pull") return pull(context, options.overwrite === true);
  if (action === "diff") return diff(context, options.names === true);
  return push(context, options.prune === true);
}
