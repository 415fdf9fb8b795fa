// After certificates expire, Raft keeps working over its existing connections, but a restarted server cannot connect to
// any peer. Expiring certificates are therefore replaced on all servers, without a restart, before any other change.

import { CertificateDates, renewCertificate } from "../../consul/commands";
import { formatDocsPath } from "../../util/hints";
import { runWithOneTimeKey } from "../../transport/encrypted-exchange";
import { runOnHost } from "../../transport/transport";
import { CertificateStatus, secondsPerDay } from "../certificate-monitor";
import type { EcsUpdate, RemoteUpdate } from "../update";

export async function hasExpiringCertificates({ certificates }: RemoteUpdate): Promise<boolean> {
  return (await certificates.findDue()).length > 0;
}

/** @throws if a server fails to load its certificate. The other servers still get theirs. */
export async function renewCertificates(update: EcsUpdate): Promise<void> {
  const { certificates, gate, log } = update;
  const failures: string[] = [];

  for (const status of await certificates.findDue()) {
    certificates.recordRenewal(status.host);
    const failure = await installCertificate(update, status);
    if (failure === undefined) continue;

    const { name } = status.host;
    if (gate.isSkipped(name)) log.warn(`${failure}; continuing because ${name} is listed in consul:gate.skip`);
    else failures.push(failure);
  }

  if (failures.length > 0) {
    const runbook = formatDocsPath("runbooks/certificate-expired.md");
    throw new Error(`${failures.join("; ")}. Fix this and run \`pulumi up\` again (${runbook})`);
  }
}

/** @returns an error message if the installation failed */
async function installCertificate(update: EcsUpdate, status: CertificateStatus): Promise<string | undefined> {
  const { transport, log } = update;
  const { id, name } = status.host;
  const pem = await update.getCertificate(name);
  if (pem === undefined) return undefined;

  log.info(`${name}: its certificate ${describeValidity(status)}; renewing it before any other change`);
  const { caCertificate, managementToken, rotatedTokens } = await update.getCredentials();
  const command = renewCertificate(pem, managementToken, status.hasExpiredCa ? caCertificate : undefined);

  // If this update rotates the management token, the server does not have the new one yet.
  const result = rotatedTokens
    ? await runWithOneTimeKey(transport, [status.host], command).then(
        (output) => ({ output }),
        (error: unknown) => ({ problem: (error as Error).message }),
      )
    : await runOnHost(transport, status.host, command);
  if ("output" in result) return undefined;
  return `failed to install the new certificate on ${name} (${id}): ${result.problem}`;
}

/** Describes a certificate that needs urgent renewal. */
function describeValidity({ from, until, now, hasExpiredCa }: CertificateDates): string {
  if (hasExpiredCa) return "is from a CA that has expired";
  if (from > now) return "is not valid yet";
  if (until > now) return "expires within a day";

  const days = Math.floor((now - until) / secondsPerDay);
  if (days === 0) return "expired today";
  return days === 1 ? "expired 1 day ago" : `expired ${days} days ago`;
}
