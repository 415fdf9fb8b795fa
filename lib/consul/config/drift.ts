// Compares a server's running configuration with what the stack sets, however the difference came about.

import { getRpcVerification, Migration } from "../migration/compatibility";

interface Protection {
  /** A path in DebugConfig of /v1/agent/self. remote/diagnostics/status.sh reports it. */
  readonly field: string;
  readonly expected: string;
  readonly fault: string;
  /** False while a migration relaxes it. */
  readonly required?: boolean;
}

function listProtections(migration: Migration | undefined): Protection[] {
  const { incoming, outgoing, serverHostname } = getRpcVerification(migration);
  const denies = migration === undefined || migration.acl === "deny";

  return [
    {
      field: "TLS.InternalRPC.VerifyIncoming",
      expected: "true",
      fault: "accepts RPC without mutual TLS",
      required: incoming,
    },
    {
      field: "TLS.InternalRPC.VerifyOutgoing",
      expected: "true",
      fault: "can send RPC without TLS",
      required: outgoing,
    },
    {
      field: "TLS.InternalRPC.VerifyServerHostname",
      expected: "true",
      fault: "lets an agent pose as a server",
      required: serverHostname,
    },
    {
      field: "StaticRuntimeConfig.EncryptVerifyIncoming",
      expected: "true",
      fault: "accepts unencrypted gossip",
      required: migration === undefined,
    },
    { field: "ACLsEnabled", expected: "true", fault: "has ACLs disabled", required: denies },
    {
      field: "ACLResolverSettings.ACLDefaultPolicy",
      expected: "deny",
      fault: "allows requests without a token",
      required: denies,
    },
    { field: "DisableRemoteExec", expected: "true", fault: "allows remote exec" },
    { field: "EnableRemoteScriptChecks", expected: "false", fault: "allows script checks" },
  ];
}

/** The fields of DebugConfig that `findConfigDrift` needs. */
export const protectedFields = listProtections(undefined).map(({ field }) => field);

/**
 * Describes each protection that a server has lost. Consul does not keep DebugConfig stable, so a missing field is
 * returned as unreported.
 * @param values the values of `protectedFields`, in order
 */
export function findConfigDrift(
  values: readonly string[],
  migration: Migration | undefined,
): { faults: string[]; unreported: string[] } {
  const differing = listProtections(migration)
    .map((protection, i) => ({ ...protection, value: values[i] ?? "" }))
    .filter(({ value, expected, required = true }) => required && value !== expected);

  return {
    faults: differing.filter(({ value }) => value !== "").map(({ fault }) => fault),
    unreported: differing.filter(({ value }) => value === "").map(({ field }) => field),
  };
}
