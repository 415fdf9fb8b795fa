// The ACL tokens that `pulumi up` applies. Start here:
//
// - holders.ts: who gets a token, and with which rules. logins.ts adds the auth method, and agent-token.ts the token of
//   agents on existing servers.
// - access-tokens.ts: generates the tokens, and publishes them once Consul has them.
// - grants.ts: the resource whose hook writes them to Consul, and revokes the stack's other ones (lib/tokens/).
//   A token that someone has deleted stays deleted (lib/tokens/record.ts).
// - routes.ts: how that hook reaches the servers.
// - owner.ts: the ID by which the stack recognizes its ACL objects.
//
// The servers apply their own and their agents' tokens at boot (lib/host/shared/acl.sh).

import * as pulumi from "@pulumi/pulumi";
import { getAccessName } from "../../lib/state/resource-names";
import type { Settings } from "../../settings";
import { selectTokenRoute } from "../../settings/api-access";
import { resolveIfKnown } from "../pulumi/resolve-output";
import { getStackReference } from "../pulumi/stack-reference";
import { AccessTokens, AccessTokensArgs } from "./access-tokens";
import { hasOwnAgentToken } from "./agent-token";
import type { TokenAgents, TokenContext, TokenServers } from "./context";
import { formatRotation, listTokenHolders } from "./holders";
import { createLoginConfigMaps, createLogins } from "./logins";
import { recordAppsOwner, sharesServers } from "./owner";
import { routeThroughAgents, routeThroughJob, routeThroughServers } from "./routes";

/**
 * Creates the ACL tokens of applications and add-ons, and the auth method for Kubernetes service accounts. Returns
 * undefined if none of these is needed.
 */
export function createTokens(
  context: TokenContext,
  servers: TokenServers,
  agents: TokenAgents,
): AccessTokens | undefined {
  const { settings, scope, cluster, deployed } = context;
  const { apps, logins } = settings;
  const holders = listTokenHolders(context, servers.outputs);

  // An empty list in the settings still needs the component, to revoke the last tokens.
  const managesTokens = apps !== undefined || logins !== undefined || holders.length > 0;
  const route = managesTokens ? selectRoute(context, servers, agents) : undefined;
  if (route === undefined) return undefined;

  const stackName = recordAppsOwner(context);
  const args = {
    holders,
    stackName,
    cluster,
    route,
    extraObjects: cluster ? createLogins(cluster, stackName, servers.outputs.agentTokenGeneration) : [],
    deployed,
    formatRotation: (holder: string) => formatRotation(settings, getStackReference(), holder),
    protect: settings.protect && holders.length > 0,
  };
  // Tokens need only a leader, not a fully healthy cluster, so a leaked token can be revoked while a server is down.
  const opts = pulumi.mergeOptions(cluster?.opts ?? scope.opts, { dependsOn: servers.created });
  const access = new AccessTokens(getAccessName(scope.name), args, opts);
  if (!cluster) return access;

  // The auth method exists by the time an application can read its name.
  createLoginConfigMaps(cluster, stackName, access.applied);
  return access;
}

/** Undefined for the servers of `npm start`. */
function selectRoute(
  context: TokenContext,
  servers: TokenServers,
  agents: TokenAgents,
): AccessTokensArgs["route"] | undefined {
  const { settings, cluster } = context;
  const { outputs, connect } = servers;
  const { daemonSet, ready } = agents;
  if (connect === undefined) return undefined;

  const route = selectTokenRoute(settings);
  if (!cluster || route === "servers") {
    return { ...routeThroughServers(context, outputs, connect), ready: servers.ready };
  }
  if (daemonSet && route === "agents") return routeThroughAgents(context, outputs, connect, { daemonSet, ready });
  return (access) => routeThroughJob(context, cluster, outputs, access.createAccount(cluster));
}

/**
 * A destroy cannot revoke tokens, and on shared servers they would outlive it. So it is refused until an update has
 * revoked them. Protecting a Kubernetes object instead would also block a move to another cluster.
 */
export function protectTokens(
  { settings, scope, cluster }: TokenContext,
  serversReady: pulumi.Output<pulumi.Resource[]>,
  access: AccessTokens | undefined,
): void {
  if (cluster === undefined || !sharesServers(settings)) return;

  const hasTokens = hasTokensInUse(settings, access) || hasOwnAgentToken(settings);
  // Both resolve when the update has written to Consul.
  const applied = [serversReady, access?.applied];
  const dependsOn = Promise.all(applied.map(async (output) => output && resolveIfKnown(output))).then(() => []);
  const opts = { ...scope.opts, dependsOn, ...(hasTokens && { protect: true }) };
  new pulumi.Stash(`${scope.name}-tokens-to-revoke-first`, { input: "" }, opts);
}

/** Whether the stack has a token for an application, an add-on or a login. */
function hasTokensInUse({ logins }: Settings, access: AccessTokens | undefined): boolean {
  return Object.keys(access?.tokens ?? {}).length > 0 || (logins?.namespaces ?? []).length > 0;
}
