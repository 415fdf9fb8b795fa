import * as pulumi from "@pulumi/pulumi";
import { formatDocsPath } from "../../lib/hints";
import { GateFailure, QuorumGate } from "../../lib/transport/quorum-gate";
import { logProgress } from "../progress";
import { RolloutArgs } from "./args";
import { CertificateRenewal } from "./certificate-renewal";

/** Creates the quorum gate of a `pulumi up`. It reports to the engine, and its errors are RunErrors with the fix. */
export function createRolloutGate(args: RolloutArgs, renewal: CertificateRenewal): QuorumGate {
  const { transport, settings, pollIntervalMs } = args;

  return new QuorumGate({
    transport,
    settings,
    pollIntervalMs,
    onProgress: logProgress,
    onUnhealthy: async (servers) => {
      await args.repair?.(servers);

      // A new host receives its certificate before its clock can be checked. If that clock is far behind, the
      // certificate is not valid there yet, and waiting does not help.
      const { error } = await renewal.checkClockSkew();
      return error;
    },
    createError: (failure) => {
      const lines = [
        failure.message,
        "Fix this and run `pulumi up` again to resume.",
        suggestGateSkip(failure, settings.gate.skip),
        `See ${formatDocsPath("runbooks/rollout-blocked.md")}`,
      ];
      return new pulumi.RunError(lines.filter((line) => line !== undefined).join("\n"));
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
