import { formatDocsPath } from "../../util/hints";
import { Command } from "../commands";
import { formatNames } from "../../util/names";

/** What is known about the ACL tokens of the services in the catalog. */
export interface TokenAudit {
  /** Whether a request without a token may register some service. The end of a migration takes that away. */
  readonly anonymousWrites: boolean;
  /** Services that no application token may write. */
  readonly withoutToken: readonly string[];
  /** Services that only a token for all services may write. They may as well be registered without a token. */
  readonly wildcardOnly: readonly string[];
  /** Why the lists are unknown. Undefined if they are complete. */
  readonly failure: string | undefined;
}

export const auditTokens: Command = [{ script: "remote/consul/without-token.sh", args: [] }];

/** Parses the output of `auditTokens`, which may be mixed with that of other scripts. */
export function parseTokenAudit(output: string): TokenAudit {
  const getValues = (label: string) =>
    [...output.matchAll(new RegExp(`^${label} (.+)$`, "gm"))].map(([, rest = ""]) => rest);
  const getNames = (label: string) => getValues(label).map((escaped) => JSON.parse(`"${escaped}"`) as string);

  return {
    anonymousWrites: getValues("anonymous-writes").length > 0,
    withoutToken: getNames("without-token"),
    wildcardOnly: getNames("wildcard-token"),
    failure: getValues("token-audit-failed")[0],
  };
}

/** Explains why `withoutToken` may be incomplete. Empty if it is complete. */
export function describeTokenUncertainty({ failure, wildcardOnly }: TokenAudit): string[] {
  if (failure !== undefined) return [`cannot tell which services have no ACL token: ${failure}`];
  if (wildcardOnly.length === 0) return [];

  return [
    `cannot tell whether these services use an ACL token: ${formatNames(wildcardOnly)}. Only a token for all ` +
      "services covers them, and Consul does not record which token registered a service. Add each to consul:apps " +
      `(${formatDocsPath("operations/migration.md")})`,
  ];
}
