import "reflect-metadata"; // required by @peculiar/x509
import * as x509 from "@peculiar/x509";
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  webcrypto,
  X509Certificate,
} from "crypto";
import { isIP } from "net";

// Local implementations of the resources of Pulumi's tls provider.

export type ResourceInputs = Readonly<Record<string, unknown>>;

/** The result of creating a resource. */
export interface CreatedResource {
  readonly id: string;
  /** The computed outputs, excluding those that only echo an input. */
  readonly outputs: Readonly<Record<string, unknown>>;
}

interface CertificateParts {
  readonly subject: x509.JsonName;
  readonly issuer: x509.JsonName | x509.Name;
  readonly publicKey: x509.PublicKey;
  readonly signingKey: webcrypto.CryptoKey;
  readonly extensions: readonly x509.Extension[];
}

const millisecondsPerHour = 3_600_000;

const signingAlgorithm = { name: "ECDSA", hash: "SHA-256" };

const keyUsages: Readonly<Record<string, number>> = {
  digital_signature: x509.KeyUsageFlags.digitalSignature,
  key_encipherment: x509.KeyUsageFlags.keyEncipherment,
  cert_signing: x509.KeyUsageFlags.keyCertSign,
  crl_signing: x509.KeyUsageFlags.cRLSign,
};

const extendedKeyUsages: Readonly<Record<string, string>> = {
  server_auth: x509.ExtendedKeyUsage.serverAuth,
  client_auth: x509.ExtendedKeyUsage.clientAuth,
};

/** Implements tls.PrivateKey. Like the provider, it outputs the ECDSA key in both SEC 1 and PKCS #8 format. */
export function generatePrivateKey(inputs: ResourceInputs): CreatedResource {
  if (inputs.algorithm !== "ECDSA" || inputs.ecdsaCurve !== "P256") {
    throw new Error(`the local PrivateKey provider supports only ECDSA P256 keys, got ${JSON.stringify(inputs)}`);
  }

  const pair = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
  const publicKeyPem = pair.publicKey.export({ type: "spki", format: "pem" });
  return {
    id: sha1(publicKeyPem),
    outputs: {
      privateKeyPem: pair.privateKey.export({ type: "sec1", format: "pem" }),
      privateKeyPemPkcs8: pair.privateKey.export({ type: "pkcs8", format: "pem" }),
      publicKeyPem,
    },
  };
}

/** Implements tls.SelfSignedCert. */
export async function issueSelfSignedCert(inputs: ResourceInputs, now: Date): Promise<CreatedResource> {
  const keys = await importKeyPair(inputs.privateKeyPem);
  const publicKey = await x509.PublicKey.create(keys.publicKey);
  const subject = buildSubject(inputs.subject);

  const extensions = buildSanExtensions(inputs);
  if (inputs.setAuthorityKeyId) extensions.push(await x509.AuthorityKeyIdentifierExtension.create(publicKey));

  return issueCertificate(inputs, now, {
    subject,
    issuer: subject,
    publicKey,
    signingKey: keys.privateKey,
    extensions,
  });
}

/** Implements tls.CertRequest. */
export async function createCertRequest(inputs: ResourceInputs): Promise<CreatedResource> {
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: buildSubject(inputs.subject),
    keys: await importKeyPair(inputs.privateKeyPem),
    signingAlgorithm,
    extensions: buildSanExtensions(inputs),
  });

  const certRequestPem = encodePem(request);
  return { id: sha1(certRequestPem), outputs: { certRequestPem, keyAlgorithm: "ECDSA" } };
}

/** Implements tls.LocallySignedCert. */
export async function issueLocallySignedCert(inputs: ResourceInputs, now: Date): Promise<CreatedResource> {
  const request = new x509.Pkcs10CertificateRequest(String(inputs.certRequestPem));
  if (!(await request.verify())) throw new Error("the certificate request is not signed by its own key");

  const caKey = createPrivateKey(String(inputs.caPrivateKeyPem));
  if (!new X509Certificate(String(inputs.caCertPem)).checkPrivateKey(caKey)) {
    throw new Error("the CA's private key does not match its certificate");
  }

  const ca = new x509.X509Certificate(String(inputs.caCertPem));
  const caKeys = await importKeyPair(inputs.caPrivateKeyPem);
  const caKeyId = ca.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;

  const extensions: x509.Extension[] = request.extensions.filter(
    (extension) => extension instanceof x509.SubjectAlternativeNameExtension,
  );
  if (caKeyId !== undefined) extensions.push(new x509.AuthorityKeyIdentifierExtension(caKeyId));

  return issueCertificate(inputs, now, {
    subject: request.subjectName.toJSON(),
    issuer: ca.subjectName,
    publicKey: request.publicKey,
    signingKey: caKeys.privateKey,
    extensions,
  });
}

async function issueCertificate(inputs: ResourceInputs, now: Date, parts: CertificateParts): Promise<CreatedResource> {
  const end = new Date(now.getTime() + Number(inputs.validityPeriodHours) * millisecondsPerHour);

  const extensions = [
    new x509.BasicConstraintsExtension(inputs.isCaCertificate === true, undefined, true),
    ...buildUsageExtensions(inputs.allowedUses as readonly string[]),
  ];
  if (inputs.setSubjectKeyId) extensions.push(await x509.SubjectKeyIdentifierExtension.create(parts.publicKey));
  extensions.push(...parts.extensions);

  const certificate = await x509.X509CertificateGenerator.create({
    // Unpredictable, and positive as RFC 5280 requires.
    serialNumber: `01${randomBytes(15).toString("hex")}`,
    subject: parts.subject,
    issuer: parts.issuer,
    notBefore: truncateToSeconds(now),
    notAfter: truncateToSeconds(end),
    publicKey: parts.publicKey,
    signingKey: parts.signingKey,
    signingAlgorithm: { ...signingAlgorithm, name: parts.signingKey.algorithm.name },
    extensions,
  });

  const certPem = encodePem(certificate);
  return {
    id: sha1(certPem),
    outputs: {
      certPem,
      keyAlgorithm: "ECDSA",
      readyForRenewal: false,
      validityStartTime: formatLocalTime(now),
      validityEndTime: formatLocalTime(end),
    },
  };
}

/** Converts a PEM private key to the Web Crypto key pair that the x509 package needs. */
async function importKeyPair(keyPem: unknown): Promise<webcrypto.CryptoKeyPair> {
  const key = createPrivateKey(String(keyPem));
  const privateDer = key.export({ type: "pkcs8", format: "der" });
  const publicDer = createPublicKey(key).export({ type: "spki", format: "der" });

  // The CA of a legacy cluster can have any key that Consul accepts.
  const { kty, crv = "" } = key.export({ format: "jwk" });
  const curveAlgorithm = kty === "EC" ? { name: "ECDSA", namedCurve: crv } : { name: crv };
  const keyAlgorithm = kty === "RSA" ? { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" } : curveAlgorithm;
  return {
    privateKey: await webcrypto.subtle.importKey("pkcs8", privateDer, keyAlgorithm, false, ["sign"]),
    publicKey: await webcrypto.subtle.importKey("spki", publicDer, keyAlgorithm, true, ["verify"]),
  };
}

function buildSubject(input: unknown): x509.JsonName {
  const { commonName, organization, ...otherFields } = input as Record<string, string | undefined>;
  const unsupported = Object.keys(otherFields);
  if (unsupported.length > 0) {
    throw new Error(`the local tls provider does not support these subject fields: ${unsupported.join(", ")}`);
  }

  const subject: x509.JsonName = [];
  if (organization) subject.push({ O: [organization] });
  if (commonName) subject.push({ CN: [commonName] });
  return subject;
}

/** Returns the Subject Alternative Name extension, or an empty list if there are no names. */
function buildSanExtensions({ dnsNames, ipAddresses }: ResourceInputs): x509.Extension[] {
  const dnsEntries = ((dnsNames ?? []) as string[]).map((value) => ({ type: "dns" as const, value }));
  const ipEntries = ((ipAddresses ?? []) as string[]).map((value) => ({ type: "ip" as const, value }));

  const invalid = ipEntries.find(({ value }) => isIP(value) === 0);
  if (invalid) throw new Error(`${invalid.value} is not a valid IP address for a certificate's ipAddresses`);

  const entries = [...dnsEntries, ...ipEntries];
  return entries.length > 0 ? [new x509.SubjectAlternativeNameExtension(entries)] : [];
}

function buildUsageExtensions(allowedUses: readonly string[]): x509.Extension[] {
  const isSupported = (use: string) => Object.hasOwn(keyUsages, use) || Object.hasOwn(extendedKeyUsages, use);
  const unsupported = allowedUses.filter((use) => !isSupported(use));
  if (unsupported.length > 0) {
    throw new Error(`the local tls provider does not support these allowedUses: ${unsupported.join(", ")}`);
  }

  const flags = allowedUses.reduce((combined, use) => combined | (keyUsages[use] ?? 0), 0);
  const extendedUsages = allowedUses.flatMap((use) => extendedKeyUsages[use] ?? []);

  const extensions: x509.Extension[] = [];
  // eslint-disable-next-line @typescript-eslint/no-unsafe-enum-assignment -- combined flags are a plain number
  if (flags > 0) extensions.push(new x509.KeyUsagesExtension(flags, true));
  if (extendedUsages.length > 0) extensions.push(new x509.ExtendedKeyUsageExtension(extendedUsages));
  return extensions;
}

/** Encodes as PEM, with the trailing newline that other tools expect. */
function encodePem(data: { toString(format: "pem"): string }): string {
  return `${data.toString("pem").trimEnd()}\n`;
}

function truncateToSeconds(date: Date): Date {
  return new Date(Math.floor(date.getTime() / 1000) * 1000);
}

/** Formats a time as RFC 3339 like the provider: with the local offset, and more precisely than the certificate has it. */
function formatLocalTime(date: Date): string {
  const offsetMs = -date.getTimezoneOffset() * 60_000;
  if (offsetMs === 0) return date.toISOString();

  const hoursAndMinutes = new Date(Math.abs(offsetMs)).toISOString().slice(11, 16);
  return new Date(date.getTime() + offsetMs).toISOString().replace("Z", (offsetMs > 0 ? "+" : "-") + hoursAndMinutes);
}

function sha1(text: string): string {
  return createHash("sha1").update(text).digest("hex");
}
