import { deepEqual, match } from "assert/strict";
import { buildServerAclObjects } from "../../../../lib/consul/acl/objects";
import type { Policy } from "../../../../lib/tokens/drift";
import { warnOfAclDrift } from "../../../../lib/update/acl-drift";
import type { ServersUpdate } from "../../../../lib/update/update";

// test/local/grants.test.ts runs the script against a real server.

function printPolicies(added: Readonly<Record<string, string>>, agentsWriteServices = false): string {
  const servers = [{ node: "removed-server", secret: "" }];
  const policies = buildServerAclObjects({ datacenter: "dc1", servers, agents: [], agentsWriteServices })
    .filter(({ file }) => file.startsWith("policy."))
    .map(({ content }) => JSON.parse(content) as Policy);
  return policies
    .map(({ Name, Rules }) => `${JSON.stringify({ Name, Rules: `${Rules}${added[Name] ?? ""}` })}\n`)
    .join("");
}

async function listWarnings(result: { output: string } | { problem: string }): Promise<string[]> {
  const warnings: string[] = [];
  const host = { id: "i-1", name: "consul-1", status: "Running" };
  const update = {
    transport: { list: () => Promise.resolve([host]), run: () => Promise.resolve(new Map([[host.id, result]])) },
    gate: { filterActiveHosts: (hosts: unknown) => hosts },
    log: { warn: (message: string) => warnings.push(message) },
  } as unknown as ServersUpdate;

  // As for two servers.
  await warnOfAclDrift(update);
  await warnOfAclDrift(update);
  return warnings;
}

describe("warnOfAclDrift", () => {
  it("is silent about the rules of any settings, and if the servers do not respond", async () => {
    deepEqual(await listWarnings({ output: printPolicies({}) }), []);
    deepEqual(await listWarnings({ output: printPolicies({}, true) }), []);
    deepEqual(await listWarnings({ problem: "no leader" }), []);
  });

  it("names the rules that someone has added, and where they belong", async () => {
    const added = { agents: 'key_prefix "" { policy = "read" }', discovery: 'node_prefix "" { policy = "write" }' };

    const [agents = "", discovery = "", ...others] = await listWarnings({ output: printPolicies(added) });

    match(agents, /policy agents, .*: `key_prefix "" \{ policy = "read" \}`\. Put .* a token of your own$/);
    match(discovery, /policy discovery, .*: `node_prefix "" \{ policy = "write" \}`\. Put .* the anonymous token$/);
    deepEqual(others, []);
  });

  it("names the rotation for a deleted token of the agents", async () => {
    match((await listWarnings({ output: `${printPolicies({})}no-agent-token\n` })).join(), /rotate agent-token/);
  });
});
