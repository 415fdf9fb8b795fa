import { statSync } from "fs";
import { createRequire } from "module";
import { dirname, join, resolve } from "path";
import { parseArgs } from "util";
import { showProgress } from "../framework/output";

const list = { type: "string", multiple: true } as const;

/** Options that change what a program does, and that Node accepts only when it starts. */
const startupOptions = ["import", "loader", "experimental-loader", "conditions", "env-file", "env-file-if-exists"];

/**
 * Applies `runtime.options.nodeargs` of Pulumi.yaml to this process, before it runs the user's program offline.
 * @param directory the working directory of the program
 */
export function applyNodeArgs(
  nodeArgs: string,
  directory: string,
  warn: (message: string) => void = showProgress,
): void {
  const words = nodeArgs.match(/(?:[^\s"']+|"[^"]*"|'[^']*')+/g) ?? [];
  const args = words.map((word) => word.replace(/(["'])(.*?)\1/g, "$2"));
  const { values } = parseArgs({ args, options: { require: { ...list, short: "r" } }, strict: false });

  for (const option of startupOptions.filter((name) => name in values)) {
    warn(`warning: an offline preview cannot apply --${option} from runtime.options.nodeargs in Pulumi.yaml`);
  }

  const requireInProgram = createRequire(join(directory, "index.js"));
  for (const module of values.require ?? []) requireInProgram(String(module));
}

/** Pulumi runs a program in the directory of its `main`, or in `main` itself if that is a directory. */
export function getProgramDirectory(project: string, main: string | undefined): string {
  const path = resolve(project, main ?? ".");
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() ? path : dirname(path);
}
