import { deepEqual, equal, match, ok } from "assert/strict";
import { createPrivateKey, X509Certificate } from "crypto";
import fc from "fast-check";
import {
  findSigner,
  normalizeBundle,
  parseCertificates,
  parsePrivateKey,
} from "../../../../../lib/consul/migration/legacy-ca";
import {
  createCertificate,
  KeyPair,
  readCertificate,
  readKey,
  toWindowsText,
} from "../../../../support/fixtures/legacy-pki";
import { useTempDir } from "../../../../support/runner/temp-dir";

describe("the CA of a legacy cluster", function () {
  this.timeout(60_000);
  const directory = useTempDir();
  let root: KeyPair;
  let intermediate: KeyPair;
  let bundle: string;

  before(() => {
    root = createCertificate(directory, "root", { days: 100 });
    intermediate = createCertificate(directory, "intermediate", { issuer: root, key: "rsa:2048", days: 200 });
    bundle = readCertificate(root) + readCertificate(intermediate);
  });

  it("is read regardless of line endings, a byte order mark, indentation, comments and duplicates", async () => {
    equal(normalizeBundle(toWindowsText(bundle)), bundle);

    const padding = fc.constantFrom("\n", "\r\n", "\r", " \n  ", "\n\n\t");
    const comment = fc.stringMatching(/^[\w =#:]*$/);
    const property = fc.property(padding, comment, (newline, text) => {
      equal(normalizeBundle(`${text}\n${bundle}${text}\n${bundle}`.replaceAll("\n", newline)), bundle);
    });
    await fc.assert(property, { seed: 1, numRuns: 30 });
  });

  it("is rejected as a whole if one certificate is truncated or damaged", () => {
    deepEqual(parseCertificates(bundle.slice(0, -100)), []);
    deepEqual(parseCertificates(bundle.replace(/\n.{8}/, "\n")), []);
  });

  it("never passes on a private key that was pasted into the bundle", () => {
    equal(normalizeBundle(readKey(root) + bundle), bundle);
  });

  it("signs as an intermediate CA with its chain, and expires with its root", () => {
    const signer = findSigner(bundle, readKey(intermediate));

    ok(signer);
    deepEqual([signer.certPem, signer.chainPem], [readCertificate(intermediate), readCertificate(intermediate)]);
    deepEqual(signer.expires, new Date(new X509Certificate(readCertificate(root)).validTo));
  });

  it("accepts keys in the formats of OpenSSL, and converts them to PKCS #8", () => {
    const parameters = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";
    const sec1 = createPrivateKey(readKey(root)).export({ type: "sec1", format: "pem" });
    const pkcs1 = createPrivateKey(readKey(intermediate)).export({ type: "pkcs1", format: "pem" });

    for (const key of [parameters + sec1, toWindowsText(pkcs1)]) {
      match(findSigner(bundle, key)?.keyPem ?? "", /^-----BEGIN PRIVATE KEY-----\n/);
    }
    equal(findSigner(bundle, sec1)?.chainPem, "");
  });

  it("cannot sign with an encrypted key, another CA's key or a server's key", () => {
    const encryption = { format: "pem", cipher: "aes-256-cbc", passphrase: "secret" } as const;
    for (const type of ["pkcs8", "sec1"] as const) {
      equal(parsePrivateKey(createPrivateKey(readKey(root)).export({ type, ...encryption })), undefined);
    }

    const server = createCertificate(directory, "server", { issuer: root, extensions: ["basicConstraints=CA:false"] });
    equal(findSigner(readCertificate(root), readKey(intermediate)), undefined);
    equal(findSigner(bundle + readCertificate(server), readKey(server)), undefined);
  });
});
