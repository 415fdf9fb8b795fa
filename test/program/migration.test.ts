import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { RegisteredResource } from "../../cli/offline/resource-recorder";
import { requiredTagCount } from "../../lib/instance/tags";
import { createCertificate, readCertificate, readKey } from "../support/fixtures/legacy-pki";
import { editConfigBlock } from "../support/program/edit";
import { useTempDir } from "../support/runner/temp-dir";

describe("a stack that migrates a cluster with TLS", function () {
  this.timeout(120_000);
  const directory = useTempDir();
  let legacyTls: { caBundle: string; caKey: string };

  function createCa(name: string, days: number): typeof legacyTls {
    const ca = createCertificate(directory, name, { days });
    return { caBundle: readCertificate(ca), caKey: readKey(ca) };
  }

  async function run(migration: object): Promise<readonly RegisteredResource[]> {
    const { resources } = await runFixture(
      "prod",
      (config) => (config["consul:migration"] = JSON.stringify(migration)),
    );
    return resources;
  }

  const filterByType = (resources: readonly RegisteredResource[], suffix: string) =>
    resources.filter(({ type }) => type.endsWith(suffix));
  const listIssuers = (resources: readonly RegisteredResource[]) =>
    filterByType(resources, ":LocallySignedCert").map(({ inputs }) => inputs.caCertPem === legacyTls.caBundle);

  before(() => {
    legacyTls = createCa("legacy", 365);
  });

  it("gives the legacy CA's key to the certificate provider only", async () => {
    const resources = await run({ legacyTls });
    const [, keyLine = ""] = legacyTls.caKey.split("\n");
    const hasKey = ({ inputs }: RegisteredResource) =>
      JSON.stringify(inputs).includes(keyLine) || Buffer.from(String(inputs.userData), "base64").includes(keyLine);

    deepEqual(listIssuers(resources), [true, true, true]);
    deepEqual(resources.filter(hasKey), filterByType(resources, ":LocallySignedCert"));
  });

  it("signs with its own CA once migration.tls is use, and records that step", async () => {
    const resources = await run({ legacyTls, tls: "use" });

    deepEqual(listIssuers(resources), [false, false, false]);
    for (const { inputs } of filterByType(resources, ":Instance")) {
      match(JSON.stringify(inputs.tags), /"consul-migration":"use\.[\w-]{8}\.[\w-]+"/);
    }
  });

  it("rejects an expired legacy CA, unless it no longer signs", async () => {
    const expired = createCa("expired", 0);

    await rejects(run({ legacyTls: expired }), /the legacy CA expired on \d{4}-/);
    ok((await run({ legacyTls: expired, tls: "use" })).length > 0);
  });

  it("rejects a missing or wrong key without printing it", async () => {
    const { caBundle } = legacyTls;
    await rejects(run({ legacyTls: { caBundle } }), /caKey.*required until migration\.tls is "use"/);

    const { caKey } = createCa("other", 365);
    const message = await run({ legacyTls: { caBundle, caKey } }).then(() => "", String);
    match(message, /caKey.*must be the key of a CA in/);
    equal(message.includes("PRIVATE KEY"), false);
  });

  for (const count of [12, 13]) {
    it(`fits its own tags and ${count} of the user's on an instance`, async () => {
      const userTags = Object.fromEntries(Array.from({ length: count }, (_, i) => [`tag-${i}`, "value"]));
      const { resources } = await runFixture("prod", (config) => {
        config["consul:migration"] = "{}";
        editConfigBlock(config, "servers", (servers) => (servers.tags = userTags));
      });

      const instances = filterByType(resources, ":Instance");
      equal(instances.length, 3);
      for (const { inputs } of instances) {
        const tags = inputs.tags as Record<string, string>;
        deepEqual({ ...tags, ...userTags }, tags);
        equal(Object.keys(tags).length, count + requiredTagCount);
        match(tags["consul-migration"] ?? "", /^offer\./);
        match(tags["consul-config"] ?? "", /^[0-9a-f]{16}\.[0-9a-f]{16}$/);
      }
    });
  }
});
