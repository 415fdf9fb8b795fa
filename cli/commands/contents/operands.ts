// Interprets the operands of `contents`. Only the command line decides whether a stack is used, never a variable.

import { existsSync } from "fs";
import { isAbsolute, join, relative, resolve, sep } from "path";
import { UsageError } from "../../framework/command";
import { listStackNames } from "../../project/stack-file";
import { kindOfPath } from "./selection";

/** What an action applies to. */
export interface Target {
  readonly folder: string | undefined;
  /** Relative to the folder. */
  readonly paths: readonly string[];
}

export const pathHint = "A PATH is in a folder's kv, entries, queries or services";

/** Whether the first operand is a folder, or a path in one. A word that can be a stack's name never is. */
export function isFolderOperand(operand: string): boolean {
  const isSpelledAsDirectory = isAbsolute(operand) || /^\.\.?(\/|$)|\/$|\\/.test(operand);
  return findFolderOfKeys(operand) !== undefined || (isSpelledAsDirectory && !isPath(operand));
}

/** A first operand that looks like a PATH names a stack only if that exists, as one called `services` may. */
export function isStackOperand(operand: string): boolean {
  return (kindOfPath(operand) === undefined && !isFolderOperand(operand)) || listStackNames().includes(operand);
}

/**
 * Splits `[folder] [path...]`. A path may begin with its folder, as the shell completes it.
 * @param configured the absolute paths of the stack's folders
 * @throws UsageError if there are several folders
 */
export function parseTarget(operands: readonly string[], configured: readonly string[] = []): Target {
  const parts = operands.map((operand): { folder?: string; path?: string } => {
    if (configured.includes(resolve(operand))) return { folder: operand };

    const folder = configured.find((parent) => resolve(operand).startsWith(parent + sep)) ?? findFolderOfKeys(operand);
    if (folder === undefined) return isPath(operand) ? { path: operand } : { folder: operand };

    const path = relative(folder, operand).replaceAll(sep, "/") + (operand.endsWith("/") ? "/" : "");
    if (kindOfPath(path) !== undefined) return { folder, path };
    if (isPath(operand)) return { path: operand };
    throw new UsageError(`${operand} is not an item. ${pathHint}`);
  });

  const folders = new Map(parts.flatMap(({ folder }) => (folder === undefined ? [] : [[resolve(folder), folder]])));
  const [folder, ...others] = folders.values();
  if (others.length > 0) {
    throw new UsageError(`expected one folder, got ${[folder, ...others].join(", ")}. ${pathHint}`);
  }
  return { folder, paths: parts.flatMap(({ path }) => path ?? []) };
}

/** A folder may be in a directory called `services`. */
function isPath(operand: string): boolean {
  return kindOfPath(operand) === "keys" || (kindOfPath(operand) !== undefined && !existsSync(join(operand, "kv")));
}

/** The FOLDER of FOLDER/kv/KEY, if it exists. */
function findFolderOfKeys(operand: string): string | undefined {
  if (kindOfPath(operand) === "keys" || existsSync(join(operand, "kv", sep))) return undefined;

  const segments = relative(".", operand).split(sep);
  const folder = join(...segments.slice(0, segments.indexOf("kv")));
  return segments.includes("kv") && existsSync(folder === "." ? "kv" : folder) ? folder : undefined;
}
