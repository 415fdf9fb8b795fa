// What a message tells the user to run or read. Both depend on how this program was installed. Resource inputs and stack
// outputs must not, so they do not use this file.

import { existsSync } from "fs";
import { join } from "path";

/** Whether this is the compiled npm package rather than the sources. */
export const packaged = __filename.endsWith(".js");

const installedDir = "node_modules/consul-alicloud";
const installedDocsDir = `${installedDir}/docs`;
const ownDocsDir = join(__dirname, packaged ? "../../../docs" : "../../docs");

let userHasClone = !packaged;

/** For the Pulumi plugin, which runs from the sources although the user's project has none of their npm tasks. */
export function usePackageHints(): void {
  userHasClone = false;
}

/** Returns the command line that runs one of this program's commands in the user's project. */
export function formatCommand(name: string, args?: string): string {
  if (!userHasClone) return args === undefined ? `npx consul-alicloud ${name}` : `npx consul-alicloud ${name} ${args}`;

  const task = name === "start" ? "npm start" : `npm run ${name}`;
  return args === undefined ? task : `${task} -- ${args}`;
}

/** The command that updates a stack. Without the last flag, Pulumi prints about 240 lines for each application. */
export function formatUpCommand(stack: string, ...flags: readonly string[]): string {
  return ["pulumi up -s", stack, ...flags, "--suppress-outputs"].join(" ");
}

/** The command that prints a secret. Never `npm run`, whose banner would go into a pipe with it. */
export function formatSecretCommand(name: string, stack: string, component?: string): string {
  const command = `npx consul-alicloud secret ${name} --stack ${stack}`;
  return component === undefined ? command : `${command} --component ${component}`;
}

/**
 * Returns a path of the manual that exists in the user's project.
 * @param page relative to docs/, and optionally with an anchor
 */
export function formatDocsPath(page: string): string {
  return userHasClone || existsSync(installedDocsDir) ? formatPortableDocsPath(page) : `${ownDocsDir}/${page}`;
}

/** For a file that the user commits, which must not contain a path of this machine. */
export function formatPortableDocsPath(page: string): string {
  return `${userHasClone ? "docs" : installedDocsDir}/${page}`;
}

/** The first line of a stack file, with which editors complete and validate its settings. */
export function formatSchemaComment(): string {
  const schema = "settings/stack-file.schema.json";
  return `# yaml-language-server: $schema=${userHasClone ? schema : `${installedDir}/${schema}`}`;
}
