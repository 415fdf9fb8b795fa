import { generatePrivateKey, issueSelfSignedCert } from "../../../cli/local-cluster/certificates";

/** A self-signed certificate for 127.0.0.1, and optionally for host names and other addresses. */
export async function createCertificate(
  dnsNames: string[] = [],
  addresses: string[] = [],
): Promise<{ key: string; cert: string }> {
  const { privateKeyPem } = generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" }).outputs;
  const inputs = {
    privateKeyPem,
    isCaCertificate: true,
    // Of two CAs with the same name, OpenSSL tries only the first.
    subject: { commonName: dnsNames[0] ?? "fake-alicloud" },
    dnsNames,
    ipAddresses: ["127.0.0.1", ...addresses],
    allowedUses: ["cert_signing", "digital_signature", "server_auth"],
    validityPeriodHours: 24,
  };
  const { certPem } = (await issueSelfSignedCert(inputs, new Date())).outputs;
  return { key: String(privateKeyPem), cert: String(certPem) };
}
