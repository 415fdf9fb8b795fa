import { deepEqual, equal, match, notEqual, ok, rejects, throws } from "assert/strict";
import { createPrivateKey, createPublicKey, X509Certificate } from "crypto";
import { readFileSync, statSync, writeFileSync } from "fs";
import { join } from "path";
import { LocalProviders } from "../../../../cli/local-cluster/providers";
import { parseUuid7Time } from "../../../../lib/consul/config/secrets";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

const types = {
  password: "random:index/randomPassword:RandomPassword",
  uuid7: "random:index/randomUuid7:RandomUuid7",
  key: "tls:index/privateKey:PrivateKey",
  selfSigned: "tls:index/selfSignedCert:SelfSignedCert",
  request: "tls:index/certRequest:CertRequest",
  signed: "tls:index/locallySignedCert:LocallySignedCert",
};
const p256 = { algorithm: "ECDSA", ecdsaCurve: "P256" };
const day = 24 * 3600 * 1000;

describe("local providers", () => {
  const dir = useTempDirPerTest();
  const file = join(dir, "state.json");

  const create = async (providers: LocalProviders, type: string, name: string, inputs: Record<string, unknown>) =>
    (await providers.resource({ type, name, inputs })).state as Record<string, string>;

  /** Creates a CA and a server certificate with the same inputs as components/trust.ts. */
  async function createPki(providers: LocalProviders, addresses = ["127.0.0.1", "10.0.0.1"]) {
    const caKey = (await create(providers, types.key, "ca-key", p256)).privateKeyPem;
    const ca = await create(providers, types.selfSigned, "ca", {
      privateKeyPem: caKey,
      isCaCertificate: true,
      setSubjectKeyId: true,
      subject: { commonName: "Consul CA 1 dc1", organization: "Consul" },
      allowedUses: ["cert_signing", "crl_signing", "digital_signature"],
      validityPeriodHours: 3650 * 24,
    });
    const key = (await create(providers, types.key, "server-key", p256)).privateKeyPem;
    const request = await create(providers, types.request, "request", {
      privateKeyPem: key,
      subject: { commonName: "server.dc1.consul" },
      dnsNames: ["server.dc1.consul", "localhost"],
      ipAddresses: addresses,
    });
    const cert = await create(providers, types.signed, "cert", {
      certRequestPem: request.certRequestPem,
      caPrivateKeyPem: caKey,
      caCertPem: ca.certPem,
      allowedUses: ["digital_signature", "key_encipherment", "server_auth", "client_auth"],
      validityPeriodHours: 365 * 24,
      earlyRenewalHours: 60 * 24,
    });
    return { ca, cert, key: key ?? "", parsedCa: parseCertificate(ca), parsedCert: parseCertificate(cert) };
  }
  const parseCertificate = ({ certPem }: Record<string, string>) => new X509Certificate(certPem ?? "");

  it("generates passwords with the requested length and characters", async () => {
    const providers = new LocalProviders(file);
    const hexOnly = { special: true, overrideSpecial: "0123456789abcdef", lower: false, upper: false, numeric: false };
    const { result } = await create(providers, types.password, "a", { ...hexOnly, length: 64 });
    match(result ?? "", /^[0-9a-f]{64}$/);
    const other = await create(providers, types.password, "b", { ...hexOnly, length: 64 });
    notEqual(other.result, result);
    const letters = await create(providers, types.password, "c", { length: 200, special: false, numeric: false });
    match(letters.result ?? "", /^[A-Za-z]{200}$/);
  });

  it("generates version 7 UUIDs that encode the current time", async () => {
    const now = new Date("2026-11-21T08:00:00.123Z");
    const { result = "" } = await create(new LocalProviders(file, () => now), types.uuid7, "since", {});
    match(result, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
    equal(parseUuid7Time(result).getTime(), now.getTime());
  });

  it("issues a CA and a server certificate signed by it, with the requested names and key usages", async () => {
    const now = new Date("2026-11-21T08:00:00.900Z");
    const { ca, cert, key, parsedCa, parsedCert } = await createPki(new LocalProviders(file, () => now));
    ok(parsedCa.ca);
    ok(parsedCa.verify(parsedCa.publicKey));
    ok(parsedCa.subject.includes("CN=Consul CA 1 dc1") && parsedCa.subject.includes("O=Consul"), parsedCa.subject);
    equal(parsedCa.keyUsage, undefined, "the CA's certificate is for signing, not for servers");

    ok(!parsedCert.ca);
    ok(parsedCert.checkIssued(parsedCa));
    ok(parsedCert.verify(parsedCa.publicKey));
    ok(!parsedCert.verify(parsedCert.publicKey));
    ok(parsedCert.checkPrivateKey(createPrivateKey(key)));
    match(key, /^-----BEGIN EC PRIVATE KEY-----\n/);
    equal(createPublicKey(key).asymmetricKeyDetails?.namedCurve, "prime256v1");
    equal(parsedCert.subjectAltName, "DNS:server.dc1.consul, DNS:localhost, IP Address:127.0.0.1, IP Address:10.0.0.1");
    deepEqual(parsedCert.keyUsage, ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"], "server and client");

    for (const [certificate, outputs, days] of [
      [parsedCa, ca, 3650],
      [parsedCert, cert, 365],
    ] as const) {
      equal(Date.parse(outputs.validityStartTime ?? ""), now.getTime());
      equal(Date.parse(certificate.validTo) + now.getMilliseconds(), Date.parse(outputs.validityEndTime ?? ""));
      equal(Date.parse(certificate.validTo) - Date.parse(certificate.validFrom), days * day);
    }
    notEqual(parsedCa.serialNumber, parsedCert.serialNumber);
  });

  it("keeps resources across restarts, and replaces those whose inputs change", async () => {
    const first = new LocalProviders(file);
    const before = await createPki(first);
    first.save();

    const second = new LocalProviders(file);
    const after = await createPki(second);
    equal(second.id, first.id);
    deepEqual([after.ca, after.cert, after.key], [before.ca, before.cert, before.key]);

    const moved = await createPki(second, ["127.0.0.1", "10.0.0.9"]);
    equal(moved.key, before.key);
    equal(moved.ca.certPem, before.ca.certPem);
    match(moved.parsedCert.subjectAltName ?? "", /10\.0\.0\.9/);
    notEqual(new LocalProviders(join(dir, "other.json")).id, first.id);
  });

  it("renews a certificate in its early renewal period, and an expired CA with its certificates", async () => {
    let now = new Date("2026-01-01T00:00:00Z");
    const providers = new LocalProviders(file, () => now);
    const first = await createPki(providers);

    now = new Date(now.getTime() + (365 - 60) * day - 1000);
    equal((await createPki(providers)).cert.certPem, first.cert.certPem, "one second before the renewal period");

    now = new Date(now.getTime() + 1000);
    const renewed = await createPki(providers);
    notEqual(renewed.cert.certPem, first.cert.certPem);
    equal(renewed.key, first.key);
    equal(renewed.ca.certPem, first.ca.certPem);
    ok(renewed.parsedCert.verify(first.parsedCa.publicKey));

    now = new Date(Date.parse(first.parsedCa.validTo));
    const later = await createPki(providers);
    notEqual(later.ca.certPem, first.ca.certPem);
    ok(later.parsedCert.checkIssued(later.parsedCa));
  });

  it("saves the state with mode 0600, and rejects a truncated state file", async () => {
    const providers = new LocalProviders(file);
    await createPki(providers);
    providers.save();
    equal(statSync(file).mode & 0o777, 0o600);

    writeFileSync(file, readFileSync(file, "utf8").slice(0, 100));
    throws(() => new LocalProviders(file), /state\.json cannot be read \(.*--reset/);
  });

  it("rejects unsupported resources, inputs and functions", async () => {
    const providers = new LocalProviders(file);
    await rejects(
      create(providers, "random:index/randomPet:RandomPet", "pet", {}),
      /^Error: pet: .* RandomPet|randomPet/,
    );
    await rejects(create(providers, types.key, "rsa", { algorithm: "RSA" }), /only ECDSA P256 keys, got .*RSA/);
    await rejects(create(providers, types.password, "p", { length: 8, minUpper: 3 }), /minUpper/);
    throws(() => providers.call({ token: "tls:index/getCertificate:getCertificate", inputs: {} }), /getCertificate/);
    const key = (await create(providers, types.key, "k", p256)).privateKeyPem;
    const cert = { privateKeyPem: key, subject: { commonName: "x" }, validityPeriodHours: 1, allowedUses: ["any"] };
    await rejects(create(providers, types.selfSigned, "c", cert), /allowedUses: any/);
  });
});
