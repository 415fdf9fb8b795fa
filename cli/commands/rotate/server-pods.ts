import { formatBlocker } from "../../../lib/consul/quorum";
import { formatDocsPath } from "../../../lib/util/hints";
import { QuorumGate } from "../../../lib/transport/quorum-gate";
import type { Deployment } from "../../deployment/deployment";
import { showProgress } from "../../framework/output";

/** Long enough for an election. */
const waitMinutes = 0.5;

const pollIntervalMs = 1000;

/** An update that restarts no pod only warns about one that is down, and a rotation could not confirm its new keys. */
export async function assertServerPodsHealthy(deployment: Deployment): Promise<void> {
  const { servers, gate, migration } = deployment.settings;
  if (servers?.platform !== "kubernetes" || gate.skip.length > 0) return;

  const title = `the servers of ${deployment.name} are not healthy`;
  const fix = `Nothing was changed. Repair them (see ${formatDocsPath("runbooks/server-down.md")}), then try again`;

  await new QuorumGate({
    transport: deployment.servers,
    settings: { gate: { waitMinutes, skip: [] }, migration },
    pollIntervalMs,
    onProgress: (line) => showProgress(line, true),
    createError: ({ blockers }) => new Error(`${title}: ${blockers.map(formatBlocker).join("; ")}. ${fix}`),
  }).waitUntilHealthy(title);
}
