import { deepEqual, equal } from "assert/strict";
import fc from "fast-check";
import { nodeConfigSchema } from "../../../../../cli/commands/adopt/node-config";
import { buildLegacySelf } from "../../../../support/fixtures/adopt-fixtures";

// The current layout of DebugConfig is tested against real Consul in test/local/adopt-*.test.ts.

describe("nodeConfigSchema", () => {
  const parse = (debugConfig: object) => nodeConfigSchema.safeParse(buildLegacySelf("a", "10.0.0.1", debugConfig)).data;

  it("reads the TLS settings of versions before 1.12, per protocol", () => {
    const listVerified = (debugConfig: object) => [
      parse(debugConfig)?.verifyIncoming,
      parse(debugConfig)?.https.verifyIncoming,
    ];
    deepEqual(listVerified({ VerifyIncoming: true }), [true, true]);
    deepEqual(listVerified({ VerifyIncomingRPC: true }), [true, false]);
    deepEqual(listVerified({ VerifyIncomingHTTPS: true }), [false, true]);
  });

  it("tells a listener on loopback from one on the cluster address", () => {
    equal(parse({ HTTPAddrs: ["tcp://127.0.0.1:8500", "unix:///run/consul"] })?.http.exposed, false);
    equal(parse({ HTTPAddrs: ["tcp://127.0.0.1:8500", "tcp://10.0.0.1:8500"] })?.http.exposed, true);
  });

  it("fails instead of assuming a default if a setting is missing", () => {
    for (const key of ["VerifyIncoming", "EncryptVerifyOutgoing", "DNSDomain", "ACLDefaultPolicy", "HTTPSPort"]) {
      equal(parse({ [key]: undefined }), undefined, key);
    }
  });

  it("never throws, whatever a setting holds", async () => {
    const key = fc.constantFrom("TLS", "Watches", "Services", "HTTPAddrs", "AutoConfig", "SerfAllowedCIDRsLAN");
    await fc.assert(
      fc.property(key, fc.jsonValue(), (name, value) =>
        [undefined, "consul"].includes(parse({ [name]: value })?.domain),
      ),
      { seed: 1 },
    );
  });
});
