import { X509Certificate } from "crypto";
import { formatDocsPath } from "../../../lib/util/hints";
import { findPemBlocks } from "../../../lib/util/pem";
import { daysUntil } from "../../../lib/util/timestamp";
import type { StackOutputs } from "../../deployment/stack";
import type { Finding } from "../../report/finding";

// `status --json` prints the interface below, so its field names are part of the public API.

/** When a certificate or key expires. */
export interface Expiration {
  readonly what: string;
  /** RFC 3339. */
  readonly expires: string;
  readonly daysLeft: number;
}

interface CertificateAuthority {
  readonly name: string;
  readonly validFrom: Date;
  readonly validTo: Date;
}

const gossipKeyLabel = "gossip key";

/** The name of a CA that this stack did not create. */
const foreignCaLabel = "certificate authority";

/** Lists when the CAs and the gossip key expire. */
export function listKeys({ caCertificate, expiry }: StackOutputs, now: Date): Expiration[] {
  return [
    ...parseCaBundle(caCertificate).map(({ name, validTo }) => toExpiration(name, validTo, now)),
    toExpiration(gossipKeyLabel, new Date(expiry.gossipKey), now),
  ];
}

export function haveAllCasExpired({ caCertificate }: StackOutputs, now: Date): boolean {
  const cas = parseCaBundle(caCertificate);
  return cas.length > 0 && cas.every(({ validTo }) => validTo < now);
}

export function toExpiration(what: string, expires: Date, now: Date): Expiration {
  return { what, expires: expires.toISOString(), daysLeft: daysUntil(expires, now) };
}

function parseCaBundle(bundle: string): CertificateAuthority[] {
  return findPemBlocks(bundle, "CERTIFICATE").map((pem) => {
    const { subject, validFrom, validTo } = new X509Certificate(pem);
    const generation = /CN=Consul CA (\d+)/.exec(subject)?.[1];
    const name = generation === undefined ? foreignCaLabel : `certificate authority ${generation}`;
    return { name, validFrom: new Date(validFrom), validTo: new Date(validTo) };
  });
}

/** A deployment is at least as old as the oldest CA that it has created. */
export function estimateCreationTime({ caCertificate }: StackOutputs): Date {
  const cas = parseCaBundle(caCertificate).filter(({ name }) => name !== foreignCaLabel);
  return new Date(Math.min(...cas.map(({ validFrom }) => validFrom.getTime())));
}

export function describeExpiration({ daysLeft, expires }: Expiration): string {
  if (daysLeft < 0) return `expired on ${expires}`;
  return `expires in ${daysLeft} ${daysLeft === 1 ? "day" : "days"}`;
}

export function findKeyProblems(keys: readonly Expiration[], warnDays: number): Finding[] {
  return keys
    .filter(({ daysLeft }) => daysLeft < warnDays)
    .map((key) => {
      // Unlike a certificate, a gossip key keeps working after its date.
      const deadline = key.what === gossipKeyLabel ? describeRotationDeadline(key) : describeExpiration(key);
      const { fix, docs } = selectFix(key);
      return { message: `the ${key.what} ${deadline}: ${fix}`, status: "fail", docs };
    });
}

function selectFix({ what, daysLeft }: Expiration): { fix: string; docs: string } {
  if (what === gossipKeyLabel) return { fix: "rotate it", docs: formatDocsPath("operations/rotate.md") };
  if (what === foreignCaLabel) return { fix: "finish the migration", docs: formatDocsPath("operations/migration.md") };
  if (daysLeft < 0) {
    return { fix: "run `pulumi up` to renew it", docs: formatDocsPath("runbooks/certificate-expired.md") };
  }
  return { fix: "rotate it", docs: formatDocsPath("runbooks/certificate-expired.md#rotate-the-servers-ca") };
}

function describeRotationDeadline({ daysLeft, expires }: Expiration): string {
  if (daysLeft < 0) return `was due for rotation on ${expires}`;
  return `is due for rotation in ${daysLeft} ${daysLeft === 1 ? "day" : "days"}`;
}
