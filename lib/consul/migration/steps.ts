// The order of the steps of a migration, and which of them can cut off a node (docs/operations/migration.md).

import { formatDocsPath } from "../../util/hints";
import { normalizeBundle } from "./legacy-ca";
import { Migration } from "./compatibility";
import { fingerprint, splitFingerprints } from "../config/secrets";

/** "join" while migration.servers lists legacy servers, then the value of migration.tls, and finally "done". */
type Stage = "join" | "offer" | "use" | "done";

/** What an update records about a migration, so that the next update can tell which step it takes. */
interface MigrationState {
  readonly stage: Stage;
  /** Fingerprint of the legacy CAs. Empty if the legacy cluster has no TLS. */
  readonly legacyCa: string;
  /** Fingerprints of the networks that the servers' security group admits. */
  readonly networks: readonly string[];
}

/** The changes in one update that need a check of the live cluster. */
export interface MigrationStep {
  readonly forgetsLegacyServers: boolean;
  /** Switches to this stack's CA, and enables TLS, gossip encryption and ACLs. */
  readonly switchesTrust: boolean;
  /** Drops the legacy CAs, and enforces TLS, gossip encryption and ACLs. */
  readonly endsMigration: boolean;
  readonly removesNetwork: boolean;
}

const fingerprintLength = 3;

/** As many as fit into a tag value of 128 characters. */
const maxRecordedNetworks = 36;

function fingerprintNetworks(cidrs: readonly string[]): string[] {
  return cidrs.map((cidr) => fingerprint(cidr, fingerprintLength));
}

/** Formats the state as a tag value: `<stage>.<legacy CAs>.<networks>`. */
export function formatMigrationTag({ servers, tls, legacyTls }: Migration, cidrs: readonly string[]): string {
  const stage = servers.length > 0 ? "join" : tls;
  const legacyCa = legacyTls ? fingerprint(normalizeBundle(legacyTls.caBundle), 8) : "";
  return [stage, legacyCa, fingerprintNetworks(cidrs).slice(0, maxRecordedNetworks).join("")].join(".");
}

function parseMigrationTag(tag = "done"): MigrationState {
  const [stage, legacyCa = "", networks = ""] = tag.split(".");
  return { stage: stage as Stage, legacyCa, networks: splitFingerprints(networks, fingerprintLength) };
}

function allowsLegacyNodes({ stage }: MigrationState): boolean {
  return stage === "join" || stage === "offer";
}

/** Whether the servers' certificates are signed by a legacy CA either before or after the update, but not both. */
export function switchesLegacyCa(fromTag: string | undefined, toTag: string | undefined): boolean {
  const [before, after] = [fromTag, toTag]
    .map((tag) => parseMigrationTag(tag))
    .map((state) => allowsLegacyNodes(state) && state.legacyCa !== "");
  return before !== after;
}

/**
 * Rejects a change after which an updated server could not talk to one that is not updated yet.
 * @returns an error message, or undefined if the change is allowed
 */
export function validateMigrationChange(fromTag: string | undefined, toTag: string | undefined): string | undefined {
  const from = parseMigrationTag(fromTag);
  const to = parseMigrationTag(toTag);

  if (allowsLegacyNodes(from) && to.stage === "done") {
    return (
      "cannot remove consul:migration yet, because the servers would reject each other during the update: first set " +
      `consul:migration.tls to use and run \`pulumi up\` (${formatDocsPath("operations/migration.md")})`
    );
  }
  if (allowsLegacyNodes(from) && from.legacyCa !== "" && to.legacyCa === "") {
    return (
      "the servers still present certificates signed by the legacy CA: keep consul:migration.legacyTls.caBundle " +
      `until \`pulumi up\` has succeeded with consul:migration.tls set to use (${formatDocsPath("operations/migration.md")})`
    );
  }

  const trustsOnlyOwnCa = !allowsLegacyNodes(from) && from.legacyCa === "";
  if (trustsOnlyOwnCa && allowsLegacyNodes(to) && to.legacyCa !== "") {
    return (
      "no node trusts the legacy CA: to roll back, first set consul:migration.legacyTls with consul:migration.tls " +
      `set to use and run \`pulumi up\` (${formatDocsPath("operations/migration.md")})`
    );
  }
  return undefined;
}

/**
 * @param fromTag undefined if the last update had no migration, or did not record it
 * @param cidrs the networks that the security group admits after the update
 */
export function planMigrationStep(
  fromTag: string | undefined,
  toTag: string | undefined,
  cidrs: readonly string[],
): MigrationStep {
  const from = parseMigrationTag(fromTag);
  const to = parseMigrationTag(toTag);
  const networks = fingerprintNetworks(cidrs);

  return {
    forgetsLegacyServers: from.stage === "join" && to.stage !== "join",
    switchesTrust: allowsLegacyNodes(from) && !allowsLegacyNodes(to),
    endsMigration: from.stage !== "done" && to.stage === "done",
    removesNetwork: from.networks.some((network) => !networks.includes(network)),
  };
}
