import { buildAgentRules } from "../consul/acl/objects";
import { describeAddedRules, Policy } from "../tokens/drift";
import { runOnAnyHost } from "../transport/transport";
import { listUsableHosts } from "./hosts";
import { runOnce } from "./run";
import type { ServersUpdate } from "./update";

const timeoutSeconds = 20;

/** Which of these the policy `agents` has depends on the servers' names. */
const readRulePattern = /^(node|service)(_prefix)? "[^"]*" \{ policy = "read" \}$/;

const missingTokenWarning =
  "Consul has no token of the agents. No agent can start or sync without one, so the servers create it again. If you " +
  "deleted it because it has leaked, replace it with `consul-alicloud rotate agent-token`";

/** Names what the servers undo when they apply their own ACL objects. Silent in a new cluster, and without a leader. */
export function warnOfAclDrift(update: ServersUpdate): Promise<void> {
  return runOnce(update, "ACL drift", async () => {
    const command = [{ script: "remote/consul/acl-drift.sh", args: [] }] as const;
    const output = await listUsableHosts(update)
      .then((hosts) => runOnAnyHost(update.transport, hosts, command, timeoutSeconds))
      .catch(() => "");
    const lines = output.split("\n");

    for (const policy of lines.filter((line) => line.startsWith("{")).map((line) => JSON.parse(line) as Policy)) {
      const writeRules = policy.Name === "agents" ? buildAgentRules([], true) : [];
      const warnings = describeAddedRules(policy, (line) => readRulePattern.test(line) || writeRules.includes(line));
      for (const warning of warnings) update.log.warn(warning);
    }
    if (lines.includes("no-agent-token")) update.log.warn(missingTokenWarning);
  });
}
