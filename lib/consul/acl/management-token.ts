// Commands that rotate the management token. Consul reads `initial_management` only at startup, so they use the API
// instead: a rotation restarts no server, and works while one is down.

import { aclOwners, appendOwner, deriveAccessorId, describeServerToken } from "./objects";
import { Command } from "../commands";
import { digest } from "../config/secrets";

/** The tokens of a stack whose management token has been rotated. Secret. */
export interface ManagementTokens {
  readonly current: string;
  /** Every earlier generation, newest first. */
  readonly previous: readonly string[];
  /** The servers' own tokens, which are replaced together with the management token. */
  readonly servers: readonly { readonly node: string; readonly secret: string }[];
  /** Whether the earlier generations stay valid for now. */
  readonly keepPrevious: boolean;
}

const script = "remote/consul/management-token.sh";
const globalManagementPolicyId = "00000000-0000-0000-0000-000000000001";

/**
 * Creates the current token unless it exists. `checkInstallOutput` reads the output. The command must not be encrypted
 * with the token that the server has, which may have leaked.
 */
export function installManagementToken({ current, previous }: Pick<ManagementTokens, "current" | "previous">): Command {
  const token = {
    AccessorID: deriveAccessorId(current),
    SecretID: current,
    // As if Consul had created it. A restore recognizes the management token by this (restore/acl-selection.ts).
    Description: "Initial Management Token",
    Policies: [{ ID: globalManagementPolicyId }],
  };
  const files = { "token.json": JSON.stringify(token), previous: formatLines(previous) };
  return [{ script, args: ["install"], files }];
}

/** @returns an error message if the token cannot be used */
export function checkInstallOutput(output: string): string | undefined {
  if (output.trim() !== "revoked") return undefined;
  return (
    "the management token of these settings was revoked by a later rotation. Set consul:tokens.managementGeneration " +
    "to the generation of that rotation"
  );
}

/** Prints nothing if the scripts on a server use this token. */
export function checkManagementToken(token: string): Command {
  return [{ script, args: ["check", digest(token)] }];
}

/** Prints `valid` if Consul has this token. The server may still use an earlier one. */
export function findManagementToken(token: string): Command {
  return [{ script, args: ["find", digest(token), deriveAccessorId(token)] }];
}

/** Prints `none` if `revokePreviousTokens` would change nothing. */
export function findPreviousTokens(tokens: ManagementTokens): Command {
  return revokePreviousTokens(tokens).map((call) => ({ ...call, args: ["pending"] }));
}

/** Prints a line for each earlier management token that was still valid. The server must have the current one. */
export function revokePreviousTokens({ current, previous, servers }: ManagementTokens): Command {
  const serverTokens = servers.map(
    ({ node, secret }) => `${appendOwner(describeServerToken(node), aclOwners.servers)}=${deriveAccessorId(secret)}`,
  );

  return [
    {
      script,
      args: ["revoke"],
      environment: { SERVER_TOKENS: serverTokens.join("\n") },
      files: { previous: formatLines(previous) },
      managementToken: current,
    },
  ];
}

/**
 * A server's volume outlives its stack, so it lists the digests of the tokens that stacks have deployed on it. A label in
 * Consul would not do: a snapshot would carry it to other servers, such as a standby's, which have the same names.
 * - `record` adds this stack's tokens to the list.
 * - `find-orphaned` prints a line for each other token in the list that is still valid.
 * - `revoke-orphaned` revokes those, and prints a line for each.
 * @param tokens every generation of this stack's token
 */
export function buildVolumeTokensCommand(
  action: "record" | "find-orphaned" | "revoke-orphaned",
  dataDir: string,
  tokens: readonly string[],
): Command {
  return [{ script, args: [action, `${dataDir}/management-tokens.sha256`, ...tokens.map((token) => digest(token))] }];
}

function formatLines(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join("");
}
