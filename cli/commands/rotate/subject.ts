// What a rotation acts on, and how far it has come.

import { Command, findStaleCredentials } from "../../../lib/consul/commands";
import { formatCommand } from "../../../lib/hints";
import { runOnAnyHost } from "../../../lib/transport/transport";
import { createServerTransport, TransportOptions } from "../../deployment/server-transport";
import { readStack, Stack, StackOptions, StackOutputs } from "../../deployment/stack";
import type { Step } from "../../operation/steps";
import type { Target, Targets } from "../../operation/targets";
import { Credential, planAgentTokenRotation, planCaRotation, planGossipRotation, Rotation } from "./phases";

export type RotateOptions = StackOptions & TransportOptions & { readonly step?: boolean };

export interface Subject {
  /** Such as "the gossip key of prod". */
  readonly name: string;
  readonly rotation: Rotation;
  /** The stacks that every phase updates, in order. The first one has the settings. */
  readonly targets: Targets;
  /** Moves the credential's users to the new one, before the last phase. */
  readonly switchClients?: Step | { readonly instruction: string };
  /** Runs after the last phase. */
  readonly finish?: Step;
  /** What the user may have to do afterwards. */
  readonly note?: string;
}

type ClusterCredential = Exclude<Credential, "management-token" | "app-token">;

const clusterCredentials = {
  gossip: { noun: "gossip key", plan: planGossipRotation, resource: "gossip-key", output: "gossipKeys", stale: "key" },
  ca: { noun: "CA", plan: planCaRotation, resource: "ca-key", output: "caCertificate", stale: undefined },
  "agent-token": {
    noun: "agent token",
    plan: planAgentTokenRotation,
    resource: "agent-token",
    output: "agentToken",
    stale: "token",
  },
} as const;

/** Listing gossip keys waits for every member. */
const queryTimeoutSeconds = 180;

/** Describes the rotation of a credential that the servers' stack generates and all nodes share. */
export async function inspectClusterCredential(
  credential: ClusterCredential,
  targets: Targets,
  options: RotateOptions,
): Promise<Subject> {
  const { noun, plan, resource, output, stale } = clusterCredentials[credential];
  const [servers] = targets;
  const { settings, name } = servers.stack;

  // Pulumi deletes the old generation at the end of an update, and Consul keeps it until no agent needs it.
  const inUse = [plan(settings, true).generation];
  const deployed = await listDeployedGenerations(servers, `trust-${resource}`);
  const isPending =
    deployed.some((generation) => !inUse.includes(generation)) ||
    hasOutdatedAgentStack(targets, output) ||
    (stale !== undefined && (await queryStaleCredentials(servers.stack, options)).includes(stale));

  const subject = { name: `the ${noun} of ${name}`, rotation: plan(settings, isPending), targets };
  return stale === undefined ? subject : { ...subject, finish: createFinishStep(noun, stale, targets, options) };
}

/** Whether a stack of agents was last deployed with a different value of one of the servers' outputs. */
export function hasOutdatedAgentStack([servers, ...agents]: Targets, output: keyof StackOutputs): boolean {
  const current = JSON.stringify(servers.stack.outputs[output]);
  return agents.some(({ stack }) => JSON.stringify(stack.outputs[output]) !== current);
}

/** @param resource the name of the Pulumi resources, without the component's name and the generation */
export async function listDeployedGenerations({ stack, deployer }: Target, resource: string): Promise<number[]> {
  const prefix = `${stack.component ?? "consul"}-${resource}-`;
  const names = await deployer.listResourceNames();

  return names
    .filter((name) => name.startsWith(prefix) && /^\d+$/.test(name.slice(prefix.length)))
    .map((name) => Number(name.slice(prefix.length)));
}

/** @returns the words that stale-credentials.sh prints */
async function queryStaleCredentials(stack: Stack, options: RotateOptions): Promise<string[]> {
  const command = findStaleCredentials(stack.outputs.gossipKeys, stack.outputs.agentToken);
  return (await runOnActiveServer(stack, command, options)).split("\n");
}

export async function runOnActiveServer(stack: Stack, command: Command, options: RotateOptions): Promise<string> {
  const transport = createServerTransport(stack, options);
  const hosts = await transport.list();
  const active = hosts.filter(({ name, status }) => status === "Running" && !stack.settings.gate.skip.includes(name));

  return runOnAnyHost(transport, active, command, queryTimeoutSeconds);
}

/** An update keeps the old credential while any agent needs it, and only warns. This step makes that a failure. */
function createFinishStep(noun: string, stale: string, targets: Targets, options: RotateOptions): Step {
  const [{ stack, deployer }, ...agents] = targets;

  return {
    title: `Verify that the old ${noun} no longer works`,
    actions: agents.length > 0 ? [`deploy ${stack.name}`] : [],
    run: async (signal) => {
      if (agents.length > 0) await deployer.up({ signal });

      const updated = await readStack(stack.reference ?? stack.name, { ...options, component: stack.component });
      if (!(await queryStaleCredentials(updated, options)).includes(stale)) return;

      throw new Error(
        `the old ${noun} still works, because some agents have not switched to the new one. ` +
          `\`${formatCommand("status", stack.name)}\` names them. Repair them if they are down. Otherwise update the ` +
          "stack or the VM that they belong to.",
      );
    },
  };
}
