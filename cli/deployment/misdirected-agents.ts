// `pulumi stack rename` does not update consul:serversStack. An operation would then leave out those agents, and could
// remove the CA or the key that they use.

import { parseState } from "../../components/pulumi/decrypted-state";
import { formatUpCommand } from "../../lib/util/hints";
import { shareCertificate } from "../../lib/util/pem";
import { getNameOfStack } from "../../lib/util/stack-reference";
import { readEachStack } from "../project/related-stacks";
import { getStackFileName, StackFile } from "../project/stack-file";
import { runPulumi } from "./pulumi";
import { getQualifiedName, getSibling, listDeployedStacks, OnUnreadable, rethrow } from "./servers-stack";
import type { Stack } from "./stack";
import { getStackOutputs } from "./state";

/**
 * Looks for deployed stacks of this project that have the CA of `servers`, but name another stack in consul:serversStack.
 * @param agents the stacks that do name it
 * @param onFound also called for a stack that cannot be ruled out
 */
export async function checkOtherAgentStacks(
  servers: Stack,
  agents: readonly Stack[],
  onFound: OnUnreadable = rethrow,
): Promise<void> {
  // A program of the user's own has its settings in code.
  if (servers.directory !== undefined || servers.component !== undefined) return;

  const known = [servers, ...agents].map(({ name }) => name);
  const others = readEachStack((name, file) =>
    !known.includes(name) && mayNameOtherServers(file, servers) ? [name] : [],
  );
  if (others.length === 0) return;

  const deployed = await listDeployedStacks(servers);
  for (const name of others.filter((other) => deployed.includes(other))) {
    await assertOtherServers(name, servers).catch((error: unknown) => onFound(getSibling(servers, name), error));
  }
}

/** A file that names these servers in another organization says nothing about this organization's stack. */
function mayNameOtherServers({ config }: StackFile, servers: Stack): boolean {
  return !("consul:servers" in config) && getNameOfStack(config["consul:serversStack"] ?? "") !== servers.name;
}

/** Needs no passphrase, because the CA's certificate is public. */
async function assertOtherServers(name: string, servers: Stack): Promise<void> {
  const state = parseState(await runPulumi("stack", "export", "--stack", getSibling(servers, name)));
  const { caCertificate } = getStackOutputs(state);
  if (typeof caCertificate !== "string" || !shareCertificate(servers.outputs.caCertificate, caCertificate)) return;

  throw new Error(
    `${name} has agents of ${servers.name}, but its consul:serversStack names another stack, as it does after ` +
      `\`pulumi stack rename\`. Set it to ${getQualifiedName(servers)} in ` +
      `${getStackFileName(name)}, and run \`${formatUpCommand(getSibling(servers, name))}\``,
  );
}
