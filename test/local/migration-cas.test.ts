import { appendFileSync, mkdtempSync, readFileSync } from "fs";
import { join } from "path";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { createCertificate, KeyPair, readCertificate, readKey, toWindowsText } from "../support/fixtures/legacy-pki";
import { reservePrefix } from "../support/local/addresses";
import { Migration } from "../support/local/migration";
import { buildTlsConfig, runConsul } from "../support/local/tls-migration";
import { createTempDir } from "../support/runner/temp-dir";
import { itWeekly } from "../support/runner/scope";

type Config = Readonly<Record<string, unknown>>;

interface Variant {
  readonly server: Config;
  readonly client: Config;
  readonly legacyTls: Config;
  /** Runs on the live legacy cluster before the new servers join. */
  readonly prepare?: (migration: Migration) => Promise<void>;
}

const leafUsage = "extendedKeyUsage=serverAuth,clientAuth";

/** The nodes trust only the root, so each presents the intermediate CA too. That CA may not sign other CAs. */
function useIntermediateCa(pki: string): Variant {
  const root = createCertificate(pki, "root", { key: "rsa:2048" });
  const extensions = ["basicConstraints=critical,CA:true,pathlen:0", "keyUsage=critical,keyCertSign"];
  const issuer = createCertificate(pki, "intermediate", { issuer: root, key: "rsa:2048", extensions });

  const issue = (role: string): KeyPair => {
    const pair = createCertificate(pki, role, {
      issuer,
      extensions: [leafUsage, `subjectAltName=DNS:${role}.dc1.consul`],
    });
    appendFileSync(pair.cert_file, readCertificate(issuer));
    return pair;
  };

  return {
    server: buildTlsConfig(root.cert_file, issue("server")),
    client: buildTlsConfig(root.cert_file, issue("client")),
    legacyTls: {
      caBundle: toWindowsText(readCertificate(root) + readCertificate(issuer)),
      caKey: toWindowsText(readKey(issuer)),
    },
  };
}

function verifyOnlyOutgoing(pki: string): Variant {
  const ca = createCertificate(pki, "ca", { key: "ec -pkeyopt ec_paramgen_curve:P-384" });
  const server = createCertificate(pki, "server", { issuer: ca, extensions: [leafUsage] });
  const defaults = { ca_file: ca.cert_file, verify_outgoing: true };

  return {
    server: { tls: { defaults: { ...defaults, ...server } } },
    client: { tls: { defaults } },
    legacyTls: {
      caBundle: readCertificate(ca),
      caKey: readKey(ca),
      verifyIncoming: false,
      verifyServerHostname: false,
    },
  };
}

/** docs/operations/migration.md, "Without the CA key". */
function addTemporaryCa(pki: string, consul: string): Variant {
  runConsul(consul, pki, "tls ca create");
  runConsul(consul, pki, "tls cert create -server -dc dc1");
  const caFile = join(pki, "consul-agent-ca.pem");
  const server = {
    cert_file: join(pki, "dc1-server-consul-0.pem"),
    key_file: join(pki, "dc1-server-consul-0-key.pem"),
  };

  const directory = mkdtempSync(join(pki, "temporary-"));
  runConsul(consul, directory, "tls ca create");
  const temporaryCa = readFileSync(join(directory, "consul-agent-ca.pem"), "utf8");

  return {
    server: { ...buildTlsConfig(caFile, server), auto_encrypt: { allow_tls: true } },
    client: { ...buildTlsConfig(caFile), auto_encrypt: { tls: true } },
    legacyTls: {
      caBundle: readFileSync(caFile, "utf8") + temporaryCa,
      caKey: readFileSync(join(directory, "consul-agent-ca-key.pem"), "utf8"),
    },
    prepare: async ({ legacy, cluster }) => {
      appendFileSync(caFile, temporaryCa);
      for (const node of ["old-1", "host-1"]) {
        await cluster.waitFor("cannot reload", () => legacy.cli(node, ["reload"]));
      }
    },
  };
}

const variants: Record<string, (pki: string, consul: string) => Variant> = {
  "an intermediate RSA CA in a Windows text file, and a certificate for each client": useIntermediateCa,
  "a P-384 CA, no client certificates and no server name in the certificates": verifyOnlyOutgoing,
  "a CA whose key is lost": addTemporaryCa,
};

/** These clusters have neither ACLs nor gossip encryption. migration-tls.test.ts covers both, and the last steps. */
describe("migrating a cluster with TLS", function () {
  this.timeout(900_000);
  const prefix = reservePrefix();
  let pki: string;
  let migration: Migration | undefined;

  beforeEach(() => {
    pki = createTempDir();
  });

  afterEach(async () => {
    await migration?.stop();
  });

  for (const [title, createVariant] of Object.entries(variants)) {
    const test = createVariant === useIntermediateCa ? itWeekly : it;

    test(`works with ${title}`, async () => {
      const { server, client, legacyTls, prepare } = createVariant(pki, await resolveTestedConsul());
      const settings = { acl: "none", legacyTls };
      migration = new Migration({
        prefix,
        servers: ["old-1"],
        clients: ["host-1"],
        server: { ...server, server: true, bootstrap_expect: 1, performance: { raft_multiplier: 1 } },
        client,
        settings: { "consul:datacenter": "dc1" },
        migration: settings,
      });
      await migration.startLegacyServers();
      migration.startLegacyClients();
      migration.startApplications("orders", [`${prefix}.21`]);
      await migration.assertWritable();
      await prepare?.(migration);

      await migration.joinNewServers();
      await migration.removeLegacyServers();
      await migration.up({ "consul:migration": settings });
      await migration.assertWritable();

      await migration.replaceAgent(0);
      await migration.up({ "consul:migration": { ...settings, tls: "use" } });
      await migration.assertWritable();
    });
  }
});
