import type * as inputs from "@pulumi/kubernetes/types/input";
import { ports } from "../../lib/consul/config";
import { buildLeaderProbe } from "../../lib/consul/pod/pod";
import { buildReadinessProbe } from "./pod";

type Probes = Pick<inputs.core.v1.Container, "startupProbe" | "readinessProbe" | "livenessProbe">;

/** Returns the probes of the agent container. */
export function buildAgentProbes(): Probes {
  const command = buildLeaderProbe(`http://$HOST_IP:${ports.http}`);
  return { readinessProbe: buildReadinessProbe(command, { periodSeconds: 5, failureThreshold: 3 }) };
}
