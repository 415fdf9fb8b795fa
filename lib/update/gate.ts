import type { Server } from "../consul/quorum";
import { formatDocsPath } from "../util/hints";
import { GateFailure, QuorumGate } from "../transport/quorum-gate";
import type { RemoteUpdate } from "./update";

/**
 * Creates the quorum gate of a `pulumi up`, whose errors say how to resume.
 * @param repair called with the servers that block the gate, before it polls again
 */
export function createUpdateGate(
  { transport, settings, pollIntervalMs, certificates, log }: Omit<RemoteUpdate, "gate">,
  repair?: (servers: readonly Server[]) => Promise<void>,
): QuorumGate {
  return new QuorumGate({
    transport,
    settings,
    pollIntervalMs,
    onProgress: log.progress,
    onUnhealthy: async (servers) => {
      await repair?.(servers);

      // A new host receives its certificate before its clock can be checked. If that clock is far behind, the
      // certificate is not valid there yet, and waiting does not help.
      const { error } = await certificates.checkClockSkew();
      return error;
    },
    createError: (failure) => {
      const lines = [
        failure.message,
        "Fix this and run `pulumi up` again to resume.",
        suggestGateSkip(failure, settings.gate.skip),
        `See ${formatDocsPath("runbooks/rollout-blocked.md")}`,
      ];
      return new Error(lines.filter((line) => line !== undefined).join("\n"));
    },
  });
}

/** How gate.skip applies to this failure, if at all. */
function suggestGateSkip({ candidate, blockers, final }: GateFailure, skip: readonly string[]): string | undefined {
  if (candidate !== undefined && skip.includes(candidate)) return undefined;
  if (skip.length > 0) return `Once ${skip.join(", ")} has recovered, remove it from consul:gate.skip.`;

  const blockedOnlyByPeers = final && blockers.every(({ server }) => server !== "" && server !== candidate);
  if (candidate !== undefined && !blockedOnlyByPeers) {
    return `If this update is meant to repair ${candidate}, add it to consul:gate.skip to bypass the health checks.`;
  }
  return "If a server will be down for a long time, add it to consul:gate.skip to continue without it.";
}
