import { deepEqual } from "assert/strict";
import { listExpiryWarnings } from "../../../stacks/expiry";

describe("listExpiryWarnings", () => {
  it("names a past date instead of counting negative days", () => {
    const [past, future] = ["2001-01-01T00:00:00Z", "9999-01-01T00:00:00Z"];

    deepEqual(listExpiryWarnings({ ca: future, serverCertificate: past, gossipKey: past }, 30), [
      `a server certificate expired on ${past}. Run \`pulumi up\` to renew it`,
      `the gossip key was due for rotation on ${past}. Rotate it (docs/operations/rotate.md)`,
    ]);
  });
});
