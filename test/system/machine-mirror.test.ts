import { equal, match, ok, rejects } from "assert/strict";
import { zipSync } from "fflate";
import { readFileSync, writeFileSync } from "fs";
import { createServer, Server } from "http";
import { AddressInfo } from "net";
import { createMessage, generateKey, readKey, readPrivateKey, sign } from "openpgp";
import { join } from "path";
import { mirror } from "../../cli/commands/mirror/mirror";
import { SigningKey } from "../../cli/commands/mirror/signature";
import { releaseFiles, sha256 } from "../../cli/tools/release";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul, testedVersion } from "../support/runner/consul-binary";
import { createNetwork, Machine, Network } from "../support/system/machine";
import { mirrorAddress } from "../support/system/machine-services";
import { requireMachines } from "../support/system/machines-available";
import { createMockProviders, getProdConfig, getProdVswitches, renderProd } from "../support/system/prod-servers";
import { useTempDir } from "../support/runner/temp-dir";

// A machine installs the release that `npm run mirror` wrote to a directory, and rejects anything else.

describe("installing from a private mirror", function () {
  this.timeout("5m");
  const version = testedVersion;
  const arch = process.arch === "arm64" ? "arm64" : "amd64";
  const zipName = releaseFiles.zip(version, `linux_${arch}`);
  let network: Network;
  let machine: Machine;
  const directory = useTempDir();
  let upstream: Server;
  let key: SigningKey;
  let files: Record<string, Uint8Array>;
  let checksum: string;
  const defer = useCleanups();

  const runMirror = () => {
    const from = `http://127.0.0.1:${(upstream.address() as AddressInfo).port}`;
    return mirror({ to: directory, from, arch, version }, () => undefined, key);
  };
  const binaryPath = `/usr/local/lib/consul/versions/${version}/consul`;

  before(async function () {
    this.timeout("30m");
    await requireMachines(this);

    // A fake upstream with a signed release.
    const consul = readFileSync(await resolveTestedConsul());
    const zip = zipSync({ consul }, { level: 0 });
    const sums = Buffer.from(`${sha256(zip)}  ${zipName}\n`);
    const { publicKey, privateKey } = await generateKey({
      userIDs: [{ name: "Release signer" }],
      format: "armored",
    });
    key = { armored: publicKey, fingerprint: (await readKey({ armoredKey: publicKey })).getFingerprint() };
    const signature = (await sign({
      message: await createMessage({ binary: sums }),
      signingKeys: await readPrivateKey({ armoredKey: privateKey }),
      detached: true,
      format: "binary",
    })) as Uint8Array;
    files = {
      [zipName]: zip,
      [releaseFiles.sums(version)]: sums,
      [releaseFiles.signature(version)]: signature,
    };
    upstream = createServer(({ url = "" }, response) => response.end(files[url.replace(/^.*\//, "")]));
    defer(() => upstream.close().closeAllConnections());
    await new Promise<void>((done) => upstream.listen(0, "127.0.0.1", done));

    await runMirror();
    checksum = sha256(zip);

    network = await createNetwork({ vswitches: getProdVswitches() });
    defer(() => network.destroy());
    network.mirror.publishDirectory(directory, version);
    const settings = { "consul:downloadMirror": `http://${mirrorAddress}/consul`, "consul:downloadSha256": checksum };
    const { servers } = await renderProd({ ...getProdConfig(), ...settings }, createMockProviders());
    const [first] = servers;
    ok(first);
    machine = await network.createMachine({ ...first, disk: await network.createDisk({ ...first, size: 512 }) });
  });

  it("rejects a release with an invalid signature and leaves the mirror unchanged", async () => {
    const signedSums = files[releaseFiles.sums(version)] ?? Buffer.of();
    files[releaseFiles.sums(version)] = Buffer.concat([signedSums, Buffer.from("\n")]);

    await rejects(runMirror(), /is not signed by HashiCorp's key .*\. Nothing was written/);

    files[releaseFiles.sums(version)] = signedSums;
    ok(readFileSync(join(directory, version, releaseFiles.sums(version))).equals(signedSums));
  });

  it("rejects a zip that was replaced in the mirror, even if the mirror's SHA256SUMS matches it", async () => {
    const tamperedZip = zipSync({ consul: Buffer.from("#!/bin/sh\necho evil\n") }, { level: 0 });
    const releaseDir = join(directory, version);
    writeFileSync(join(releaseDir, zipName), tamperedZip);
    writeFileSync(join(releaseDir, releaseFiles.sums(version)), `${sha256(tamperedZip)}  ${zipName}\n`);
    network.mirror.publishDirectory(directory, version);

    await machine.boot({ wait: false });

    await machine.waitUntil(
      `journalctl -u consul.service --no-pager | grep "checksum mismatch for .*${sha256(tamperedZip)}, expected ${checksum}"`,
    );
    equal((await machine.exec(`test -e ${binaryPath}`)).code, 1);
  });

  it("installs the release that the mirror command copied", async () => {
    await runMirror();
    network.mirror.publishDirectory(directory, version);

    await machine.waitUntil(`test -x ${binaryPath}`, 120);
    match(await machine.run("consul version"), new RegExp(`^Consul v${version}\n`));
  });
});
