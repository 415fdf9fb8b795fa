// What a rotation acts on, and how far it has come.

import { Command, findStaleCredentials } from "../../../lib/consul/commands";
import { formatCommand, formatDocsPath } from "../../../lib/util/hints";
import { Pending, poll } from "../../../lib/util/poll";
import {
  GenerationName,
  getTrustName,
  parseGeneration,
  getTrustResourceNames,
} from "../../../lib/state/resource-names";
import { runOnAnyHost } from "../../../lib/transport/transport";
import { listFollowedNamespaces } from "../../../settings/blocks/controller";
import { Deployment, reopenDeployment } from "../../deployment/deployment";
import { formatReference } from "../../deployment/hints";
import { StackOutputs } from "../../deployment/stack";
import type { Step } from "../../operation/steps";
import { DeployTarget, DeployTargets, hasVmAgents } from "../../operation/targets";
import type { ClusterCredential, Credential } from "./credentials";
import { planAgentTokenRotation, planCaRotation, planGossipRotation, Rotation } from "./phases";

export interface RotateRequest {
  readonly credential: Credential | "all";
  /** Only for `app-token`. */
  readonly appName?: string | undefined;
  /** Makes only the next edit, and deploys nothing. */
  readonly step?: boolean | undefined;
}

export interface Subject {
  /** Such as "the gossip key of prod". */
  readonly name: string;
  readonly rotation: Rotation;
  /** The stacks that every phase updates, in order. The first one has the settings. */
  readonly targets: DeployTargets;
  /** Moves the credential's users to the new one, before the last phase. */
  readonly switchClients?: Step | { readonly instruction: string };
  /** False if the user could not read the new credential yet, or has not been told to, so that no client has it. */
  readonly isIssued?: boolean;
  /** Runs after the last phase. */
  readonly finish?: Step;
  /** What the user may have to do afterwards. */
  readonly note?: string;
  /** Whether the phases leave some of the old tokens valid, which the next run revokes. */
  readonly isPartial?: boolean;
}

const descriptions = {
  gossip: { noun: "gossip key", plan: planGossipRotation, resource: "gossipKey", output: "gossipKeys", stale: "key" },
  ca: { noun: "CA", plan: planCaRotation, resource: "caKey", output: "caCertificate", stale: undefined },
  "agent-token": {
    noun: "agent token",
    plan: planAgentTokenRotation,
    resource: "agentToken",
    output: "agentToken",
    stale: "token",
  },
} as const;

const oldCaNote =
  "Each agent also trusts the old CA until its next restart. If that CA or a server's key has leaked, restart them " +
  `now: see ${formatDocsPath("runbooks/token-leaked.md#ca-key")}`;

const oldCaOnVmsNote = `Agents on VMs trust the old CA until you update them once more: see ${formatDocsPath("operations/vm-agents.md#update-an-agent")}`;

/** Listing gossip keys waits for every member. */
const queryTimeoutSeconds = 180;

/** A deleted node makes that listing fail until it is declared failed, and a scale-in deletes one after another. */
const verificationAttempts = 6;

/** Describes the rotation of a credential that the servers' stack generates and all nodes share. */
export async function inspectClusterCredential(
  credential: Exclude<ClusterCredential, "management-token">,
  targets: DeployTargets,
): Promise<Subject> {
  const { noun, plan, resource, output, stale } = descriptions[credential];
  const [servers] = targets;
  const { settings, name, component } = servers.deployment;

  // Pulumi deletes the old generation at the end of an update, and Consul keeps it until no agent needs it.
  const inUse = [plan(settings, true).generation];
  const deployed = await listDeployedGenerations(servers, getTrustResourceNames(getTrustName(component))[resource]);
  const isPending =
    deployed.some((generation) => !inUse.includes(generation)) ||
    hasOutdatedAgentStack(targets, output) ||
    (stale !== undefined && (await queryStaleCredentials(servers.deployment)).includes(stale));

  const planned = plan(settings, isPending);
  const rotation = credential === "agent-token" ? warnOfControllerRestarts(planned, targets) : planned;

  const subject = { name: `the ${noun} of ${name}`, rotation, targets };
  if (stale !== undefined) return { ...subject, finish: createFinishStep(noun, stale, targets) };

  const hasAgentPods = targets.some(({ deployment }) => deployment.settings.agents?.platform === "kubernetes");
  const notes = [...(hasAgentPods ? [oldCaNote] : []), ...(hasVmAgents(targets) ? [oldCaOnVmsNote] : [])];
  return notes.length > 0 ? { ...subject, note: notes.join("\n") } : subject;
}

/** The token of a controller is derived from the agents' token, so the same update replaces it. */
export function warnOfControllerRestarts(rotation: Rotation, targets: DeployTargets): Rotation {
  const warnings = targets
    .filter(({ deployment }) => listFollowedNamespaces(deployment.settings).length > 0)
    .map(
      ({ deployment }) =>
        `the controller of ${deployment.name} also gets a new token, and restarts. Its old token is revoked after that`,
    );

  if (warnings.length === 0) return rotation;
  return { ...rotation, phases: rotation.phases.map((phase) => ({ ...phase, warnings })) };
}

/** Whether a stack of agents was last deployed with a different value of one of the servers' outputs. */
export function hasOutdatedAgentStack([servers, ...agents]: DeployTargets, output: keyof StackOutputs): boolean {
  const current = JSON.stringify(servers.deployment.outputs[output]);
  return agents.some(({ deployment }) => JSON.stringify(deployment.outputs[output]) !== current);
}

async function listDeployedGenerations({ deployer }: DeployTarget, getName: GenerationName): Promise<number[]> {
  return (await deployer.listResourceNames()).flatMap((name) => parseGeneration(name, getName) ?? []);
}

/** @returns the words that stale-credentials.sh prints */
async function queryStaleCredentials(deployment: Deployment): Promise<string[]> {
  const command = findStaleCredentials(deployment.outputs.gossipKeys, deployment.outputs.agentToken);
  return (await runOnActiveServer(deployment, command)).split("\n");
}

export async function runOnActiveServer({ servers }: Deployment, command: Command): Promise<string> {
  return runOnAnyHost(servers, await servers.listActive(), command, queryTimeoutSeconds);
}

/** An update keeps the old credential while any agent needs it, and only warns. This step makes that a failure. */
function createFinishStep(noun: string, stale: string, targets: DeployTargets): Step {
  const [{ deployment, deployer }, ...agents] = targets;

  return {
    title: `Verify that the old ${noun} no longer works`,
    actions: agents.length > 0 ? [`deploy ${deployment.name}`] : [],
    run: async (signal) => {
      if (agents.length > 0) await deployer.up({ signal });

      await assertRetired(await reopenDeployment(deployment), noun, stale, signal);
    },
  };
}

/** @param stale the word that stale-credentials.sh prints for the old credential */
export async function assertRetired(
  deployment: Deployment,
  noun: string,
  stale: string,
  signal?: AbortSignal,
): Promise<void> {
  const status = formatCommand("status", formatReference(deployment));
  const check = async (): Promise<string[] | Pending> => {
    const words = await queryStaleCredentials(deployment);
    if (!words.includes(`unknown-${stale}`)) return words;

    return new Pending(
      `cannot verify that the old ${noun} no longer works, because Consul did not list its ${stale}s. ` +
        `Find the node that does not respond with \`${status}\`.`,
    );
  };

  // The script itself waits between its requests.
  const found = await poll(check, { timeoutMs: Infinity, maxAttempts: verificationAttempts, intervalMs: 0, signal });
  if (!found.includes(stale)) return;

  throw new Error(
    `the old ${noun} still works, because some agents have not switched to the new one. ` +
      `\`${status}\` names them. Repair them if they are down. Otherwise update the stack or the VM that they belong to.`,
  );
}
