import { deepEqual } from "assert/strict";
import { checkOtherAgentStacks } from "../../../../cli/deployment/misdirected-agents";
import type { Stack } from "../../../../cli/deployment/stack";
import { withFakeCommands } from "../../../support/fakes/commands";

const toBundle = (generations: readonly number[]): string =>
  generations.map((ca) => `-----BEGIN CERTIFICATE-----\nCA${ca}\n-----END CERTIFICATE-----\n`).join("");

/**
 * Checks the servers' stack after it was renamed, while the file of prod-agents still names prod-servers.
 * @returns the stacks that are reported to have its agents
 */
function findMisdirected(serverCas: readonly number[], agentCas: readonly number[]): Promise<string[]> {
  const servers = { name: "renamed", project: "consul", outputs: { caCertificate: toBundle(serverCas) } } as Stack;
  const resources = [{ type: "pulumi:pulumi:Stack", outputs: { caCertificate: toBundle(agentCas) } }];
  const pulumi = `#!/bin/sh
case "$*" in
"stack ls"*) echo '[{ "name": "prod-agents", "resourceCount": 1 }]' ;;
"stack export --stack prod-agents"*) printf %s '${JSON.stringify({ deployment: { resources } })}' ;;
*) exit 1 ;;
esac
`;

  return withFakeCommands({ pulumi }, async ({ environment }) => {
    const { PATH } = process.env;
    process.env.PATH = environment.PATH;
    const found: string[] = [];
    try {
      await checkOtherAgentStacks(servers, [], (reference, error) => {
        if (!String(error).includes("Set it to organization/consul/renamed")) throw error;
        found.push(reference);
      });
      return found;
    } finally {
      process.env.PATH = PATH;
    }
  });
}

describe("a deployed agent stack whose consul:serversStack names another stack", () => {
  const steps = {
    "outside a rotation": { servers: [1], agents: [1] },
    "if only the servers trust the next CA": { servers: [1, 2], agents: [1] },
    "if the servers sign with the next CA, which it lacks": { servers: [2, 1], agents: [1] },
    "if only the servers have switched to the next CA": { servers: [2, 1], agents: [1, 2] },
    "if only the servers have dropped the old CA": { servers: [2], agents: [1, 2] },
  };

  for (const [step, { servers, agents }] of Object.entries(steps)) {
    it(`is found ${step}`, async () => deepEqual(await findMisdirected(servers, agents), ["prod-agents"]));
  }

  it("is left alone if it has other CAs", async () => deepEqual(await findMisdirected([1, 2], [3, 4]), []));
});
