import { deepEqual } from "assert/strict";
import fc from "fast-check";
import { parseLookup } from "../../../../../cli/commands/verify/dns";

const name = "web.service.consul";
const busyBoxHeader = "Server:\t\t172.21.0.10\nAddress:\t172.21.0.10:53\n\n";
const bindHeader = "Server:\t\t172.21.0.10\nAddress:\t172.21.0.10#53\n\n";

describe("parseLookup", () => {
  it("returns every address of the answer, and never that of the server", () => {
    const property = fc.property(
      fc.array(fc.ipV4()),
      fc.constantFrom(busyBoxHeader, bindHeader),
      (addresses, header) => {
        const answers = addresses.map((address) => `Name:\t${name}\nAddress: ${address}\n`);
        deepEqual(parseLookup(header + answers.join("")).addresses, addresses);
      },
    );
    fc.assert(property, { seed: 1 });
  });

  for (const [output, error] of [
    [`${busyBoxHeader}** server can't find ${name}: NXDOMAIN\n`, "NXDOMAIN"],
    [`${busyBoxHeader}** server can't find ${name}: SERVFAIL\n`, "SERVFAIL"],
    [`${busyBoxHeader}*** Can't find ${name}: No answer\n`, "no matching address"],
    [";; connection timed out; no servers could be reached\n", "no response"],
    ["nslookup: read: Connection refused\n", "no response"],
  ] as const) {
    it(`reports ${error} for "${output.trim().split("\n").at(-1)}"`, () => {
      deepEqual(parseLookup(output), { addresses: [], error });
    });
  }
});
