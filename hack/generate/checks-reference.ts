// Generates the lists of what `doctor` and `verify` check. Each of doctor's checks links to a section, which the test of
// the manual's links requires to exist.
import { readFileSync } from "fs";
import { join } from "path";
import { imageTagCheckId } from "../../cli/commands/doctor/checks/image-tag";
import { cloudCheckIds } from "../../cli/commands/doctor/cloud";
import { checkIds } from "../../cli/commands/doctor/doctor";
import { imagePullCheckId } from "../../cli/commands/doctor/image-pull/check";
import { kubernetesCheckIds } from "../../cli/commands/doctor/kubernetes";
import { Hop, hops, optionalHops } from "../../cli/commands/verify/report";
import { programDir } from "../../cli/project/paths";
import { replaceBetweenMarkers } from "./markers";
import { formatWithPrettier } from "./prettier";

export const checksReferenceFile = "docs/reference/checks.md";

const hopDescriptions: Readonly<Record<Hop, string>> = {
  servers: "Every server is alive, there is a leader, and no agent of 1.19 or later has an older server",
  agents: "Every Ready node has a ready agent",
  "agent-to-servers": "TCP 8300 from agents to each server that is alive",
  gossip: "TCP and UDP 8301 from agents to servers, from a server to agents, and between agents",
  pods: "A test pod starts on each of two nodes",
  "pod-to-agent": "Both pods reach their agent on port 8500, on the host IP and through the Service `consul-agent`",
  register: "The first pod registers a service with its agent",
  "http-lookup": "The second pod finds the service through the HTTP API of its own agent",
  "agent-dns": "The second pod resolves the service at its agent, on UDP 8600",
  "cluster-dns": "The second pod resolves the service through CoreDNS",
  kv: "The first pod writes a key, and the second pod reads that key",
  acl: "A write without a token is denied",
  cleanup: "Everything that the run created is gone",
  controller:
    "If the stack has a [controller](controller.md), its replicas watch every namespace and can use every ready agent",
  injection: "With `agents.injection`, a dry run connects a pod of each application, and an unknown name is denied",
  applications:
    "Warns of each [missing service](../operations/applications.md#find-wrong-registrations), if the stack has applications",
  alerts:
    "If [alerts](../operations/alerts.md) are set and you can read the servers' stack, one server sends a test message and a heartbeat. Not retried",
};

function formatChecks(): string {
  const onlineIds = new Set<string>([...cloudCheckIds, ...kubernetesCheckIds, imageTagCheckId, imagePullCheckId]);
  const offlineIds = checkIds.filter((id) => !onlineIds.has(id));
  const formatItem = (subject: string, ids: readonly string[]): string =>
    `- **${subject}:** ${ids.map((id) => `[\`${id}\`](#${id})`).join(", ")}`;

  return [
    formatItem("The stack file", offlineIds),
    formatItem("Alibaba Cloud", cloudCheckIds),
    formatItem("Kubernetes", kubernetesCheckIds),
    formatItem("Registries", [imageTagCheckId]),
    formatItem("With `--pull-images`", [imagePullCheckId]),
  ].join("\n");
}

function formatHops(): string {
  const rows = [...hops, ...optionalHops].map((hop) => `| \`${hop}\` | ${hopDescriptions[hop]} |`);
  return ["| Hop | What it tests |", "| - | - |", ...rows].join("\n");
}

/** Returns the page with current lists between its markers. */
export function generateChecksReference(): Promise<string> {
  const page = readFileSync(join(programDir, checksReferenceFile), "utf8");
  const withChecks = replaceBetweenMarkers(page, "checks", formatChecks());

  return formatWithPrettier(replaceBetweenMarkers(withChecks, "hops", formatHops()), checksReferenceFile);
}
