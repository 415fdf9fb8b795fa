// The token of agents on existing servers.

import * as pulumi from "@pulumi/pulumi";
import { buildGrantObjects } from "../../lib/consul/acl/applications";
import { buildAgentRules } from "../../lib/consul/acl/objects";
import { getAgentsAccessName } from "../../lib/state/resource-names";
import type { Settings } from "../../settings";
import { createsAgentToken } from "../../settings/blocks/existing-servers";
import type { ClusterAccess } from "../kubernetes/cluster/cluster";
import { createRandomToken } from "../random";
import { AccessTokens } from "./access-tokens";
import type { ServerApi, TokenContext } from "./context";
import { recordAgentsOwner } from "./owner";
import { routeThroughJob } from "./routes";

/** Whether the stack keeps a token for its agents valid on existing servers. Without agents, an update revokes it. */
export function hasOwnAgentToken({ servers, agents, machines }: Settings): boolean {
  const hasAgents = agents !== undefined || machines !== undefined;
  return servers?.platform === "existing" && createsAgentToken(servers) && hasAgents;
}

/** Generates the agents' ACL token, and creates it on the existing servers. */
export function createAgentToken(
  context: TokenContext,
  cluster: ClusterAccess,
  outputs: ServerApi,
): { agentToken: pulumi.Output<string>; access: AccessTokens } {
  const { settings, scope } = context;
  const { agentGeneration, agentsWriteServices } = settings.tokens;
  const createToken = (generation: number) => createRandomToken(`${scope.name}-agent-token-${generation}`, scope.opts);

  const agentToken = createToken(agentGeneration);
  const validTokens = [agentToken];
  // The previous token stays valid, because agents use it until the rollout reaches them.
  if (agentGeneration > 1) validTokens.push(createToken(agentGeneration - 1));

  const name = getAgentsAccessName(scope.name);
  const owner = recordAgentsOwner(context, name);
  const rules = buildAgentRules([], agentsWriteServices);
  const objects = pulumi
    .all([owner, pulumi.all(validTokens)])
    .apply(([owner, secrets]) =>
      buildGrantObjects(owner, hasOwnAgentToken(settings) ? [{ name: "agents", rules, secrets }] : []),
    );

  const access = new AccessTokens(
    name,
    {
      holders: [],
      extraObjects: pulumi.secret(objects),
      extraTokens: hasOwnAgentToken(settings) ? { agents: agentToken } : {},
      stackName: owner,
      deployed: context.deployed,
      // Every update would need a Job.
      skipsCheck: true,
      formatRotation: () => "increment consul:tokens.agentGeneration",
      protect: false,
      // No agent can forward a request before it has this token.
      route: (parent) =>
        routeThroughJob(context, cluster, outputs, parent.createAccount(cluster, "consul-agents-token")),
    },
    cluster.opts,
  );
  return { agentToken, access };
}
