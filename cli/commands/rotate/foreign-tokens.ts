// The management token can read the secret of every token, but a rotation replaces only those that the stack owns.

import { anonymousAccessor, deriveAccessorId } from "../../../lib/consul/acl/objects";
import { ListedToken, listPermissions } from "../../../lib/consul/acl/ownership";
import { getAll } from "../../../lib/consul/api/client";
import { formatDocsPath } from "../../../lib/util/hints";
import { Deployment, reopenDeployment } from "../../deployment/deployment";
import { NoLeaderError } from "../../deployment/leader";
import type { Plan } from "../../operation/steps";
import type { DeployTargets } from "../../operation/targets";

const advice =
  "whoever had the management token may have copied these tokens, and one that may write ACLs can read the new " +
  `management token. After a leak, replace them: see ${formatDocsPath("runbooks/token-leaked.md#other-tokens")}`;

/** Names those tokens in the plan. The conclusion lists them again, because one may be created during the rotation. */
export async function warnOfForeignTokens(plan: Plan, targets: DeployTargets): Promise<Plan> {
  const warnings = await listWarnings(targets, (deployment) => Promise.resolve(deployment));
  const [first, ...others] = plan.steps;
  if (first === undefined) {
    return { ...plan, conclusion: [plan.conclusion, ...warnings.map((text) => `warning: ${text}`)].join("\n") };
  }

  return {
    ...plan,
    steps: [{ ...first, warnings: [...(first.warnings ?? []), ...warnings] }, ...others],
    listFinalWarnings: () => listWarnings(targets, reopenDeployment),
  };
}

async function listWarnings(
  [first, ...others]: DeployTargets,
  open: (deployment: Deployment) => Promise<Deployment>,
): Promise<string[]> {
  try {
    const servers = await open(first.deployment);
    const agents = await Promise.all(others.map(({ deployment }) => open(deployment)));
    const ownIds = new Set([servers, ...agents].flatMap(({ tokenIds = [] }) => tokenIds));

    const [tokens] = await getAll<ListedToken[]>(servers.consul.send, ["acl/tokens"]);
    if (tokens === undefined) throw new Error("Consul returned no list");

    const foreign = describeForeignTokens(tokens, ownIds);
    return foreign.length === 0 ? [] : [...foreign, advice];
  } catch (error) {
    // No rotation can start then. Once one holds the lock, the client keeps waiting instead.
    if (error instanceof NoLeaderError) throw error;
    return [`cannot list the tokens that the stack does not own: ${(error as Error).message}`];
  }
}

/**
 * Whoever had the management token could imitate a token's label and accessor ID, so only the state counts.
 * @param ownIds see `Stack.tokenIds`
 */
export function describeForeignTokens(tokens: readonly ListedToken[], ownIds: ReadonlySet<string>): string[] {
  const lines = tokens.flatMap((token) => {
    const permissions = listPermissions(token);
    if (token.AccessorID === anonymousAccessor) {
      const added = permissions.filter((permission) => permission !== "policy discovery");
      return added.length === 0 ? [] : [`requests without a token also have the ${added.join(", ")}`];
    }
    // A destroyed stack on the same volumes leaves such a token, which must not be deleted.
    const isRevoked = permissions.length === 0 && token.Description.startsWith("Revoked management token");
    if (isRevoked || ownIds.has(deriveAccessorId(token.SecretID))) return [];

    const details = [JSON.stringify(token.Description), ...permissions].join(", ");
    return [`the stack does not own the token ${token.AccessorID} (${details})`];
  });
  return lines.sort();
}
