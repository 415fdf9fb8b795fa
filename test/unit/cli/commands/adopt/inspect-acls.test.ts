import { deepEqual } from "assert/strict";
import { parseServiceGrants } from "../../../../../cli/commands/adopt/inspect-acls";

describe("parseServiceGrants", () => {
  it("finds the services that HCL or JSON rules may write, except through a rule for all services", () => {
    const hcl = `
      # service "old" { policy = "write" }
      service "orders" { policy = "write" }
      service "billing" { policy = "read" }
      service "cart" { policy = "write" }
      service_prefix "" { policy = "write" }
      service_prefix "pay" { policy = "write" }`;
    const json = JSON.stringify({
      service: { orders: { policy: "write" }, billing: { policy: "read" }, cart: [{ policy: "write" }] },
      service_prefix: [{ "": { policy: "write" } }, { pay: { policy: "write" } }],
    });

    for (const rules of [hcl, json]) {
      deepEqual(parseServiceGrants(rules), { names: ["orders", "cart"], prefixes: ["pay"] });
    }
    deepEqual(parseServiceGrants(""), { names: [], prefixes: [] });
  }).timeout(60_000);
});
