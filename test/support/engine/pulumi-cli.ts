import { realpathSync } from "fs";
import { delimiter, dirname, join } from "path";
import { findOnPath } from "../../../cli/tools/consul-binary";
import { logToStderr, Progress } from "../../../cli/tools/progress";
import { findTool } from "../../../hack/tools/find";

/** Holds the launcher of language-host.ts. */
const fallbackHostDir = join(__dirname, "launcher");

/** Runs the TypeScript file of a fake plugin. */
export const pluginLauncher = join(fallbackHostDir, "run-plugin");

/** Whether Pulumi's own language host is on PATH or beside the CLI. Call `addPulumiToPath` first. */
export function hasLanguageHost(language: string): boolean {
  const directories = (process.env.PATH ?? "").split(delimiter).filter((directory) => directory !== fallbackHostDir);
  const cli = findOnPath("pulumi");
  if (cli !== undefined) directories.push(dirname(realpathSync(cli)));

  return findOnPath(`pulumi-language-${language}`, directories.join(delimiter)) !== undefined;
}

/**
 * Finds or builds the Pulumi CLI and adds it to this process's PATH, so that child processes and the Automation API
 * use it. If the CLI has no Node.js language host, language-host.ts is added too.
 *
 * @throws like `findTool`
 */
export async function addPulumiToPath(progress: Progress = logToStderr): Promise<void> {
  appendToPath(dirname(await findTool("pulumi", progress)));
  if (!hasLanguageHost("nodejs")) appendToPath(fallbackHostDir);
}

export function appendToPath(directory: string): void {
  const directories = (process.env.PATH ?? "").split(delimiter);
  if (!directories.includes(directory)) process.env.PATH = [...directories, directory].join(delimiter);
}
