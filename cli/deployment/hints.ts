// The parts of a message that depend on which deployment it is about.

import { formatCommand, formatSecretCommand, formatUpCommand } from "../../lib/util/hints";
import { shortenReference } from "../../lib/util/stack-reference";
import { ClusterDirectory } from "../local-cluster/cluster-directory";
import type { Stack } from "./stack";

/** What a suggested command needs to know about its stack. */
export type StackIdentity = Pick<Stack, "name" | "reference" | "component" | "directory">;

/** The stack as a suggested command must name it. */
export function formatReference({ name, reference = name }: Pick<Stack, "name" | "reference">): string {
  return shortenReference(reference);
}

/** The options that make a suggested command act on this deployment, whichever stack is selected. */
export function formatStackOptions(stack: StackIdentity): string {
  const option = `--stack ${formatReference(stack)}`;
  return stack.component === undefined ? option : `${option} --component ${stack.component}`;
}

/**
 * How to apply a stack's settings, as a clause. A local cluster is not deployed with the Pulumi CLI.
 * @param flags of `pulumi up`
 */
export function formatDeployHint(
  { name, reference = name, directory }: StackIdentity,
  ...flags: readonly string[]
): string {
  if (directory !== undefined) return `restart \`${formatCommand("start")}\``;

  return `run \`${formatUpCommand(reference, ...flags)}\``;
}

/** Like `formatDeployHint`, for agents, which another stack may manage. */
export function formatAgentsDeployHint(stack: Stack): string {
  return stack.directory === undefined ? "run `pulumi up` on the stack that manages them" : formatDeployHint(stack);
}

/** The log file of a server or an agent, if it runs on this machine. */
export function findLogFile({ directory }: Stack, node: string): string | undefined {
  return directory === undefined ? undefined : new ClusterDirectory(directory).logFile(node);
}

/** How to get a token, without printing it. */
export function formatTokenHint({ name, reference = name, directory, component, outputs }: Stack): string {
  if (directory !== undefined) return `cat '${new ClusterDirectory(directory).tokenFile}'`;
  if (outputs.managementToken === "") return "if ACLs are enabled, ask the servers' operator for a token";

  return formatSecretCommand("managementToken", reference, component);
}
