import { equal } from "assert/strict";
import { execFileSync } from "child_process";
import { readApiScript } from "../../../../../lib/consul/scripts";
import { withFakeCommands } from "../../../../support/fakes/commands";
import { agentMembers } from "../../../../support/fixtures/members";

// For real servers, see test/local/status.test.ts.

const curl = `#!/bin/sh\necho '${JSON.stringify(agentMembers)} 200'\n`;

describe("agents.sh", () => {
  it("counts an agent that is still listed as leaving, and checks its version", () => {
    const args = ["-c", readApiScript("remote/diagnostics/agents.sh"), "sh", "1.22.7"];

    const output = withFakeCommands({ curl }, ({ environment }) => execFileSync("sh", args, { env: environment }));

    equal(output.toString(), "version alive 1.22.6\nversion leaving 1.22.6\nfailed failed\nmembers 3\n");
  });
});
