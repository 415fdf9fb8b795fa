import type * as inputs from "@pulumi/kubernetes/types/input";
import { ports } from "../../../lib/consul/config/node-config";
import { podLayout } from "../../../lib/pod/pod";
import { readScript, stripComments } from "../../../lib/consul/scripts";
import { dnsServiceName } from "../add-ons/dns";

type Probes = Pick<inputs.core.v1.Container, "startupProbe" | "readinessProbe" | "livenessProbe">;

/** The largest failure threshold that Kubernetes accepts. */
const unlimitedFailures = 2 ** 31 - 1;

function buildScriptCommand(name: `agent-${"started" | "ready" | "alive"}.sh`, ...args: string[]): string[] {
  return ["/bin/sh", "-c", stripComments(readScript(`host/agent-pod/${name}`)), name, ...args];
}

/** Returns the probes of the agent container, which must set `CONSUL_HTTP_ADDR` (docs/operations/dns.md, "Agent probes"). */
export function buildAgentProbes(): Probes {
  return {
    // An agent that is waiting for its certificate opens no port, and must not be killed however long that takes.
    startupProbe: {
      exec: { command: buildScriptCommand("agent-started.sh", `${podLayout.secretDir}/secrets.json`) },
      periodSeconds: 2,
      timeoutSeconds: 150,
      failureThreshold: unlimitedFailures,
    },
    readinessProbe: {
      exec: { command: buildScriptCommand("agent-ready.sh", `http://${dnsServiceName}:${ports.http}`) },
      periodSeconds: 3,
      timeoutSeconds: 10,
      failureThreshold: 2,
    },
    // After 30 to 35 s of failures the agent gets SIGTERM, which a hung process ignores, and 5 s later SIGKILL.
    livenessProbe: {
      exec: { command: buildScriptCommand("agent-alive.sh") },
      periodSeconds: 5,
      timeoutSeconds: 5,
      failureThreshold: 6,
      terminationGracePeriodSeconds: 5,
    },
  };
}
