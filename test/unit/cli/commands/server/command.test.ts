import { deepEqual, equal, match } from "assert/strict";
import { createServerCommand } from "../../../../../cli/commands/server/command";
import { parsePlacement } from "../../../../../cli/commands/server/placement";
import { runCommand } from "../../../../support/cli/run-command";

describe("the arguments of server", () => {
  it("treats replace with an address as a move", () => {
    equal(parsePlacement("a", {}), undefined);
    deepEqual(parsePlacement("a", { address: "10.0.0.1", zone: "z", vswitch: "vsw-1" }), {
      zone: "z",
      vswitchId: "vsw-1",
      vswitchCidr: undefined,
      address: "10.0.0.1",
    });
  });

  for (const [line, message] of [
    ["replace a --zone z", /also pass its new address/],
    ["replace", /missing required argument 'server'/],
    ["replace a b", /one server/],
    ["remove a a", /two servers/],
    ["restart a --zone z", /only to replace/],
  ] as const) {
    it(`rejects ${line}`, async () => {
      let output = "";
      const write = (text: string): void => void (output += text);

      equal(await runCommand(createServerCommand(), line.split(" "), write, write), 2);
      match(output, message);
    });
  }
});
