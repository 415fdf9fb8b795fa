// `npm start`, and the tests without Pulumi, create keys and certificates themselves. This compares them with the real ones.

import { deepEqual, match, rejects } from "assert/strict";
import { X509Certificate } from "crypto";
import { LocalProviders } from "../../cli/local-cluster/providers";
import { createBridgedProvider } from "../support/engine/terraform/bridge";
import { findToolOrSkip } from "../support/runner/tools";

type Outputs = Readonly<Record<string, string>>;
type Create = (type: string, inputs: object) => Promise<Outputs>;

const implementations: Readonly<Record<string, Create>> = {
  real: async (type, inputs) =>
    (await createBridgedProvider("tls").create(`urn:pulumi:a::b::tls:index/${type}::c`, inputs)).outs as Outputs,
  local: async (type, inputs) =>
    (await new LocalProviders("").resource({ type: `tls:index/${type}`, name: "c", inputs })).state as Outputs,
};

for (const [name, create] of Object.entries(implementations)) {
  describe(`the ${name} tls provider`, () => {
    const { TZ } = process.env;

    async function createKey(): Promise<string | undefined> {
      return (await create("privateKey:PrivateKey", { algorithm: "ECDSA", ecdsaCurve: "P256" })).privateKeyPem;
    }

    function createCa(privateKeyPem: string | undefined): Promise<Outputs> {
      return create("selfSignedCert:SelfSignedCert", {
        privateKeyPem,
        isCaCertificate: true,
        setSubjectKeyId: true,
        subject: { commonName: "CA", organization: "Consul" },
        allowedUses: ["cert_signing"],
        validityPeriodHours: 1,
      });
    }

    async function issue(ca: Outputs, caPrivateKeyPem = ca.privateKeyPem): Promise<Outputs> {
      const request = { privateKeyPem: await createKey(), subject: { commonName: "server" } };
      return create("locallySignedCert:LocallySignedCert", {
        certRequestPem: (await create("certRequest:CertRequest", request)).certRequestPem,
        caCertPem: ca.certPem,
        caPrivateKeyPem,
        allowedUses: ["server_auth"],
        validityPeriodHours: 2,
      });
    }

    before(async function () {
      await findToolOrSkip(this, "terraform-provider-tls");
      process.env.TZ = "Asia/Shanghai";
    });

    after(() => {
      if (TZ === undefined) delete process.env.TZ;
      else process.env.TZ = TZ;
    });

    it("reports dates in local time, with a fraction of a second", async () => {
      const { validityStartTime = "", validityEndTime = "" } = await createCa(await createKey());

      for (const date of [validityStartTime, validityEndTime]) match(date, /^[\d-]{10}T[\d:]{8}\.\d{1,9}\+08:00$/);
    });

    it("issues a certificate that outlives its CA, and is valid under a reissued one", async () => {
      const ca = await createCa(await createKey());
      const server = new X509Certificate((await issue(ca)).certPem ?? "");
      const reissued = new X509Certificate((await createCa(ca.privateKeyPem)).certPem ?? "");

      deepEqual(
        {
          outlivesCa: Date.parse(server.validTo) > Date.parse(ca.validityEndTime ?? ""),
          isValid: server.checkIssued(reissued) && server.verify(reissued.publicKey),
        },
        { outlivesCa: true, isValid: true },
      );
    });

    it("rejects a key that is not the CA's", async () => {
      await rejects(issue(await createCa(await createKey()), await createKey()), /does(n't| not) match/);
    });
  });
}
