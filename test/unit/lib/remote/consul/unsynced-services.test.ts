import { equal } from "assert/strict";
import { execFileSync } from "child_process";
import { readApiScript } from "../../../../../lib/consul/scripts";
import { withFakeCommands } from "../../../../support/fakes/commands";
import { agentMembers } from "../../../../support/fixtures/members";

// For real servers, see test/local/rotate-revert.test.ts.

/** Every agent has the instance `web`, and the catalog has none. */
const curl = `#!/bin/sh
case "$*" in
  */agent/members) echo '${JSON.stringify(agentMembers)} 200' ;;
  *https://server/*) echo '{} 200' ;;
  */agent/services) echo '{"web":{"ID":"web"}}' ;;
  *) echo '{}' ;;
esac
`;

describe("unsynced-services.sh", () => {
  it("inspects the agents that are alive or still listed as leaving", () => {
    const args = ["-c", readApiScript("remote/consul/unsynced-services.sh"), "sh", "consul-1", "agents"];
    const commands = { curl, sleep: "#!/bin/sh\n" };

    const output = withFakeCommands(commands, ({ environment }) => execFileSync("sh", args, { env: environment }));

    equal(output.toString(), "unchecked 0\nunsynced alive web\nunsynced leaving web\n");
  });
});
