// `pulumi stack rename` does not update consul:serversStack. An operation would then leave out those agents, and could
// remove the CA or the key that they use.

import { parseState } from "../../components/pulumi/decrypted-state";
import { shareCertificate } from "../../lib/util/pem";
import { getNameOfStack, getOrganizationOfStack, placeholderOrganization } from "../../lib/util/stack-reference";
import { getStackFileName, listStackNames, readStackFile } from "../project/stack-file";
import { formatReference } from "./hints";
import { runPulumi } from "./pulumi";
import { getSibling, listDeployedStacks, OnUnreadable, rethrow } from "./servers-stack";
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
  const others = listStackNames().filter((name) => !known.includes(name) && mayNameOtherServers(name, servers));
  if (others.length === 0) return;

  const deployed = await listDeployedStacks(servers);
  for (const name of others.filter((other) => deployed.includes(other))) {
    await assertOtherServers(name, servers).catch((error: unknown) => onFound(getSibling(servers, name), error));
  }
}

function mayNameOtherServers(name: string, servers: Stack): boolean {
  try {
    const { config } = readStackFile(name);
    return !("consul:servers" in config) && getNameOfStack(config["consul:serversStack"] ?? "") !== servers.name;
  } catch {
    // `readAgentStacks` has reported it.
    return false;
  }
}

/** Needs no passphrase, because the CA's certificate is public. */
async function assertOtherServers(name: string, servers: Stack): Promise<void> {
  const state = parseState(await runPulumi("stack", "export", "--stack", getSibling(servers, name)));
  const { caCertificate } = getStackOutputs(state);
  if (typeof caCertificate !== "string" || !shareCertificate(servers.outputs.caCertificate, caCertificate)) return;

  const organization = getOrganizationOfStack(formatReference(servers)) ?? placeholderOrganization;
  throw new Error(
    `${name} has agents of ${servers.name}, but its consul:serversStack names another stack, as it does after ` +
      `\`pulumi stack rename\`. Set it to ${organization}/${servers.project}/${servers.name} in ` +
      `${getStackFileName(name)}, and run \`pulumi up -s ${getSibling(servers, name)}\``,
  );
}
