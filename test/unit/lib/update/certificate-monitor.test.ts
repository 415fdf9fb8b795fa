// Runs the scripts that inspect and renew a server's certificates, on real ones.

import { deepEqual, equal } from "assert/strict";
import { execFile } from "child_process";
import { once } from "events";
import { mkdirSync, readFileSync, writeFileSync } from "fs";
import { createServer } from "https";
import { join } from "path";
import { promisify } from "util";
import * as tls from "../../../../cli/local-cluster/certificates";
import { certificateDates, Command, podCertificateDates, renewCertificate } from "../../../../lib/consul/commands";
import { readScript } from "../../../../lib/consul/scripts";
import { podLayout } from "../../../../lib/pod/pod";
import type { Transport } from "../../../../lib/transport/transport";
import { CertificateMonitor } from "../../../../lib/update/certificate-monitor";
import type { UpdateLog } from "../../../../lib/update/log";
import { reservePrefix } from "../../../support/local/addresses";
import { useTempDir } from "../../../support/runner/temp-dir";

const address = `${reservePrefix()}.1`;
const host = { id: "i-1", name: "consul-1", status: "Running" };

const createKey = (): string =>
  String(tls.generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" }).outputs.privateKeyPem);

/** Issues a CA and a server certificate ten days ago. The latter is valid for ten more. */
async function issue(caName: string, caDaysLeft: number): Promise<{ ca: string; cert: string; key: string }> {
  const issuedAt = new Date(Date.now() - 10 * 86_400_000);
  const [caKey, key] = [createKey(), createKey()];

  const caInputs = {
    privateKeyPem: caKey,
    isCaCertificate: true,
    subject: { commonName: caName },
    allowedUses: ["cert_signing"],
    validityPeriodHours: (10 + caDaysLeft) * 24,
  };
  const ca = String((await tls.issueSelfSignedCert(caInputs, issuedAt)).outputs.certPem);

  const request = await tls.createCertRequest({ privateKeyPem: key, subject: { commonName: "server" } });
  const inputs = {
    certRequestPem: request.outputs.certRequestPem,
    caCertPem: ca,
    caPrivateKeyPem: caKey,
    allowedUses: ["server_auth"],
    validityPeriodHours: 20 * 24,
  };
  return { ca, key, cert: String((await tls.issueLocallySignedCert(inputs, issuedAt)).outputs.certPem) };
}

describe("a valid server certificate", () => {
  const directory = useTempDir();

  function writeFiles(target: string, files: Readonly<Record<string, string>>): void {
    mkdirSync(target, { recursive: true });
    for (const [name, content] of Object.entries(files)) writeFileSync(join(target, name), content);
  }

  async function run([call]: Command): Promise<string> {
    if (call === undefined) throw new Error("the command is empty");
    const upload = join(directory, "upload");
    writeFiles(upload, call.files ?? {});

    const paths = new RegExp(`/etc/consul.d|/run|${podLayout.secretDir}`, "g");
    const script = `api_call() { :; }\nflock() { :; }\n${readScript(call.script).replace(paths, directory)}`;
    const env = { ...process.env, POD_IP: address, no_proxy: "*" };
    return (await promisify(execFile)("sh", ["-euc", script, "sh", ...call.args, upload], { env })).stdout;
  }

  /** The server also trusts another CA, which has expired. */
  async function inspect(command: Command, caDaysLeft: number): Promise<{ isDue: boolean; isExpired: boolean }> {
    const { ca, cert, key } = await issue("signing", caDaysLeft);
    writeFiles(directory, { "ca.pem": (await issue("other", -1)).ca + ca, "server.pem": cert, "server-key.pem": key });

    const server = createServer({ cert, key }, (_, response) => response.end());
    await once(server.listen(8501, address), "listening");
    const output = await run(command).finally(() => server.close());

    const transport: Transport = {
      names: [host.name],
      list: () => Promise.resolve([host]),
      run: () => Promise.resolve(new Map([[host.id, { output }]])),
    };
    const getCertificatesValidFrom = () => Promise.resolve("2020-01-01T08:00:00.123456789+08:00");
    const args = { transport, settings: { gate: { skip: [] } }, getCertificatesValidFrom, log: {} as UpdateLog };
    const monitor = new CertificateMonitor(args, command);

    const statuses = await monitor.getStatuses();
    equal(statuses.length, 1, output);
    return { isDue: (await monitor.findDue()).length > 0, isExpired: statuses.some((status) => status.hasExpiredCa) };
  }

  for (const [place, command] of Object.entries({
    "on an instance": certificateDates,
    "in a pod": podCertificateDates,
  })) {
    it(`counts as expired only if its own CA is, ${place}`, async () => {
      deepEqual(await inspect(command, 5), { isDue: false, isExpired: false });
      deepEqual(await inspect(command, -1), { isDue: true, isExpired: true });
    });
  }

  it("is renewed with or without the CAs", async () => {
    const readFiles = () => ["ca.pem", "server.pem"].map((name) => readFileSync(join(directory, name), "utf8"));
    const { ca, cert, key } = await issue("signing", 5);
    writeFiles(directory, { "ca.pem": "old", "server.pem": "old", "server-key.pem": "old" });

    await run(renewCertificate(cert + key, "token"));
    deepEqual(readFiles(), ["old", cert]);

    await run(renewCertificate(cert + key, "token", ca));
    deepEqual(readFiles(), [ca, cert]);
  });
});
