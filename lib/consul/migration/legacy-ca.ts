// Reads the CA of a legacy cluster, which signs the new servers' certificates during a migration (docs/operations/migration.md).

import { createPrivateKey, KeyObject, X509Certificate } from "crypto";
import { findPemBlocks } from "../../util/pem";

/** A CA that can sign certificates. */
export interface LegacySigner {
  readonly certPem: string;
  /** In PKCS #8 format. Secret. */
  readonly keyPem: string;
  /** The intermediate CAs between a certificate that it signs and the root. Empty if it is a root itself. */
  readonly chainPem: string;
  /** When the first certificate from this CA up to the root expires. */
  readonly expires: Date;
}

/** Returns the distinct certificates in a PEM bundle, or an empty list if any of them is damaged. */
export function parseCertificates(bundle: string): X509Certificate[] {
  const blocks = findPemBlocks(bundle, "CERTIFICATE");
  const isTruncated = blocks.length !== bundle.split("-----BEGIN CERTIFICATE-----").length - 1;
  if (isTruncated) return [];

  try {
    return [...new Set(blocks)].map((block) => new X509Certificate(block));
  } catch {
    return [];
  }
}

/** Re-encodes a bundle, so that its digest does not depend on line endings or comments. */
export function normalizeBundle(bundle: string): string {
  return parseCertificates(bundle).join("");
}

/** Returns undefined unless the text has an unencrypted private key. */
export function parsePrivateKey(text: string): KeyObject | undefined {
  const [block] = findPemBlocks(text, "PRIVATE KEY");
  // OpenSSL would prompt for the passphrase.
  if (block === undefined || block.includes("ENCRYPTED")) return undefined;

  try {
    return createPrivateKey(block);
  } catch {
    return undefined;
  }
}

/** Finds the CA in the bundle to which the key belongs. Of a CA that was renewed, it takes the latest certificate. */
export function findSigner(bundle: string, keyText: string): LegacySigner | undefined {
  const key = parsePrivateKey(keyText);
  if (!key) return undefined;

  const latestFirst = parseCertificates(bundle).sort((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
  const signer = latestFirst.find((certificate) => certificate.ca && certificate.checkPrivateKey(key));
  if (!signer) return undefined;

  const chain = buildChain(signer, latestFirst);
  return {
    certPem: signer.toString(),
    keyPem: key.export({ type: "pkcs8", format: "pem" }),
    chainPem: chain.filter((certificate) => !isIssuedBy(certificate, certificate)).join(""),
    expires: new Date(Math.min(...chain.map(({ validTo }) => Date.parse(validTo)))),
  };
}

/** Returns the certificate, followed by its issuers as far as the bundle has them. */
function buildChain(certificate: X509Certificate, bundle: readonly X509Certificate[]): X509Certificate[] {
  if (isIssuedBy(certificate, certificate)) return [certificate];

  const others = bundle.filter((other) => other !== certificate);
  const issuer = others.find((other) => isIssuedBy(certificate, other));
  return [certificate, ...(issuer ? buildChain(issuer, others) : [])];
}

function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.issuer === issuer.subject && certificate.verify(issuer.publicKey);
}
