import { deepEqual } from "assert/strict";
import { revokeAgentTokens, revokeManagementTokens } from "../../../../../cli/commands/recover/credentials";
import type { Credentials } from "../../../../../cli/deployment/credentials";
import type { Deployment } from "../../../../../cli/deployment/deployment";
import { createScriptedServers } from "../../../../support/fakes/scripted-servers";

/**
 * A revocation is sent encrypted. These servers fail its key exchange, which shows that it was attempted.
 * @param outdated what a server prints about nodes with an earlier token
 */
async function run(revoke: typeof revokeAgentTokens, outdated: Record<string, string>, management: object = {}) {
  const servers = createScriptedServers((call) =>
    call.includes("exchange.sh") ? { problem: "revoking" } : { output: outdated[call.replace(/ .*/, "")] ?? "" },
  );
  const deployment = { servers, settings: { datacenter: "dc1", version: "1.22.7" } } as unknown as Deployment;
  const credentials = {
    agentToken: "agent",
    management: { current: "new", previous: ["old"], servers: [], ...management },
  };

  return revoke(deployment, credentials as unknown as Credentials, await servers.list()).then(
    (nodes) => ({ keptFor: nodes }),
    (error: unknown) => (error as Error).message.replace(/.*: /, ""),
  );
}

describe("the revocations after a recovery", () => {
  it("spare the earlier management tokens while any server uses one", async () => {
    deepEqual(await run(revokeManagementTokens, {}), "revoking");
    deepEqual(await run(revokeManagementTokens, { "consul-3": "outdated" }), { keptFor: ["consul-3"] });
  });

  it("spare the last of them during a rotation, but not those before", async () => {
    deepEqual(await run(revokeManagementTokens, {}, { keepPrevious: true }), { keptFor: [] });
    deepEqual(await run(revokeManagementTokens, {}, { keepPrevious: true, previous: ["old", "older"] }), "revoking");
  });

  it("spare the earlier agent tokens while an agent uses one", async () => {
    deepEqual(await run(revokeAgentTokens, {}), "revoking");
    deepEqual(await run(revokeAgentTokens, { "consul-1": "node-1\n" }), { keptFor: ["node-1"] });
  });
});
