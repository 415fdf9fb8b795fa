import { findConfigDrift } from "../../../lib/consul/config/drift";
import { formatDocsPath } from "../../../lib/util/hints";
import { formatDeployHint } from "../../deployment/hints";
import type { Stack } from "../../deployment/stack";
import { Finding, withRunbook } from "../../report/finding";
import type { QueriedServer } from "./query";

/** Reports the security settings that the servers run without, and those that they do not disclose. */
export function evaluateRunningConfig(
  stack: Stack,
  servers: readonly QueriedServer[],
): { problems: Finding[]; omissions: string[] } {
  const fix = `remove the override from consul:servers.extraConfig or from the server, and ${formatDeployHint(stack)}`;
  const messages: string[] = [];
  const omissions: string[] = [];

  for (const { name, facts } of servers) {
    // A server that does not respond is reported as such.
    if (facts?.config === undefined) continue;

    const { faults, unreported } = findConfigDrift(facts.config, stack.settings.migration);
    if (faults.length > 0) messages.push(`${name} ${faults.join(", and ")}: ${fix}`);
    if (unreported.length > 0) {
      omissions.push(`${name} does not report ${unreported.join(", ")}: check its configuration files`);
    }
  }
  return { problems: withRunbook(formatDocsPath("runbooks/drift.md"), messages), omissions };
}
